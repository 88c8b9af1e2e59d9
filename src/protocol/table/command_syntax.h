// Parses CommandSpec::syntax, which describes a command's arguments in one line, for COMMAND DOCS.
// The notation is:
//
//   value             a string argument; the name `key` makes it a key
//   count:integer     an argument of another type: integer, double, pattern, unix-time, string
//   EX=seconds        an argument after a token
//   NX                a token alone, in capitals
//   auto-id'*'        a token alone that differs from its name
//   condition<NX|XX>  one of several; block(a b): several together
//   …? …* …+          optional; may be repeated; repeated with its token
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

// The result views `syntax`.
std::vector<CommandArgument> parse_syntax(std::string_view syntax);

}  // namespace quorate::redis
