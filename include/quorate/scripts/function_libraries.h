// FunctionLibraries keeps a shard's compiled function libraries (FUNCTION LOAD).
//
// The source code of the libraries is a cluster-wide setting (cluster/shared_texts.h). Every
// cluster view carries it, so a shard has the libraries before it serves its first client.
//
// Thread: the shard's. Source: Redis 7.2 functions.c.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"
#include "quorate/runtime/error.h"
#include "quorate/scripts/script_library.h"

namespace quorate::redis {

class CommandTimes;
class ScriptLibrary;

struct FunctionLibrary {
  struct Function {
    std::shared_ptr<Script> script;
    std::optional<std::string> description;
  };

  std::string name, code;
  std::vector<Function> functions;  // sorted by name
};

class FunctionLibraries {
 public:
  using ByName = std::map<std::string, std::shared_ptr<const FunctionLibrary>, std::less<>>;

  FunctionLibraries(ScriptLibrary& scripts, CommandTimes& times)
      : scripts_(scripts), times_(times) {}

  // load() runs the code of a library, which registers its functions, and returns the library
  // without installing it. An error is the text of an error reply. With Replace::yes the library
  // may have the name of an installed one.
  enum class Replace : uint8_t { no, yes };
  runtime::Result<std::shared_ptr<const FunctionLibrary>> load(const std::string& code,
                                                               Replace replace) const;
  // Returns the name of a function of `library` that an installed library also defines, if there is
  // one. The libraries named in `replaced` are ignored.
  std::optional<std::string> conflicting_function(const FunctionLibrary& library,
                                                  const std::set<std::string>& replaced) const;

  // Replaces the installed libraries with `libraries`, and compiles those that have changed.
  void take(const std::shared_ptr<const cluster::SharedTexts>& libraries);
  const ByName& all() const { return libraries_; }
  // Whether a library of that name has been deleted since this node started.
  bool was_deleted(const std::string& name) const { return deleted_.contains(name); }
  // Returns all libraries as an RDB file and the payload of FUNCTION DUMP contain them.
  std::string encode() const;
  // Looks up a function, ignoring case. Returns null if there is none.
  std::shared_ptr<Script> find(std::string_view function) const;
  size_t functions() const { return functions_.size(); }

 private:
  runtime::Result<std::shared_ptr<const FunctionLibrary>> run(std::string name,
                                                              const std::string& code,
                                                              uint64_t timeout_us) const;

  ScriptLibrary& scripts_;
  CommandTimes& times_;
  std::shared_ptr<const cluster::SharedTexts> sources_;
  ByName libraries_;
  std::set<std::string> deleted_;
  // The keys are function names in lower case.
  std::map<std::string, std::shared_ptr<Script>, std::less<>> functions_;
};

}  // namespace quorate::redis
