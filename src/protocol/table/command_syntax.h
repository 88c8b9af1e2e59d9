// CommandSyntax: the arguments of a command, written in one line and read when COMMAND DOCS asks.
//
//   value             a string; `key` is the key
//   count:integer     of another type: integer, double, pattern, unix-time, string
//   EX=seconds        behind a word of its own
//   NX                a word alone, in capitals
//   condition<NX|XX>  one of several; block(a b): several together
//   …? …* …+          optional; may be repeated; with its word each time
//   …@6.2.0           since that version
//   name/text         shown with another text
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis {

struct CommandArgument {
  std::string name;
  std::string_view type, token, display_text, since;
  bool optional = false, multiple = false, multiple_token = false;
  std::vector<CommandArgument> arguments;  // of a oneof or block
};

// What it returns views `syntax`.
std::vector<CommandArgument> parse_syntax(std::string_view syntax);

}  // namespace quorate::redis
