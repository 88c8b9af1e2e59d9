// FunctionLibraries: the libraries of functions that a shard knows (FUNCTION LOAD), compiled.
//
// They are settings of the cluster (cluster/shared_texts.h): every view of the cluster brings
// them, so a shard has them before its first client. Thread: the shard's. Source: Redis 7.2
// functions.c.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/cluster/shared_texts.h"
#include "quorate/dispatch/scripts/script_library.h"
#include "quorate/runtime/error.h"

namespace quorate::redis {

class ShardEngine;

struct FunctionLibrary {
  struct Function {
    std::shared_ptr<Script> script;
    std::optional<std::string> description;
  };

  std::string name, code;
  std::vector<Function> functions;  // in the order of their names
};

class FunctionLibraries {
 public:
  using ByName = std::map<std::string, std::shared_ptr<const FunctionLibrary>, std::less<>>;

  explicit FunctionLibraries(ShardEngine& engine) : engine_(engine) {}

  // Runs the code of a library, which says what functions there are; it is not kept. The error is
  // the text of a reply. `replace`: it may have the name of one that is known.
  enum class Replace : uint8_t { no, yes };
  runtime::Result<std::shared_ptr<const FunctionLibrary>> load(const std::string& code,
                                                               Replace replace) const;
  // A function of the library that another one has, too, which is not to be `replaced`; or nothing.
  std::optional<std::string> taken_name(const FunctionLibrary& library,
                                        const std::set<std::string>& replaced) const;

  // From now on there are these.
  void take(const std::shared_ptr<const cluster::SharedTexts>& libraries);
  const ByName& all() const { return libraries_; }
  // Null if there is none. In any case of its letters.
  std::shared_ptr<Script> find(std::string_view function) const;
  size_t functions() const { return functions_.size(); }

 private:
  runtime::Result<std::shared_ptr<const FunctionLibrary>> run(std::string name,
                                                              const std::string& code,
                                                              uint64_t patience_us) const;

  ShardEngine& engine_;
  std::shared_ptr<const cluster::SharedTexts> taken_;
  ByName libraries_;
  std::map<std::string, std::shared_ptr<Script>, std::less<>> functions_;  // in lower case
};

}  // namespace quorate::redis
