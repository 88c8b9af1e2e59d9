#include "quorate/scripts/function_libraries.h"

#include <algorithm>
#include <utility>

#include "quorate/profiling/command_times.h"
#include "quorate/protocol/resp/quoted_text.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/rdb/rdb_file.h"
#include "quorate/runtime/log.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

constexpr uint64_t kLoadUs = 500'000;

bool is_name(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '_';
  });
}

// Parses the library's name from its first line, such as "#!lua name=mylib".
runtime::Result<std::string> library_name(const std::string& code) {
  constexpr std::string_view kName = "name=";
  if (!code.starts_with("#!")) return runtime::fail("ERR Missing library metadata");
  RequestParser line;  // Redis splits this line like an inline request.
  if (line.parse(std::string_view(code).substr(0, code.find('\n') + 1)) != ParseStatus::complete) {
    return runtime::fail("ERR Invalid library metadata");
  }
  const std::string_view engine = line.args()[0].substr(2);
  std::optional<std::string> name;
  for (const std::string_view word : line.args().subspan(1)) {
    if (!same_name(word.substr(0, kName.size()), kName)) {
      return runtime::fail("ERR Invalid metadata value given: " + std::string(word));
    }
    if (name) {
      return runtime::fail("ERR Invalid metadata value, name argument was given multiple times");
    }
    name = word.substr(kName.size());
  }
  if (!name) return runtime::fail("ERR Library name was not given");
  if (!is_name(*name)) {
    return runtime::fail(
        "ERR Library names can only contain letters, numbers, or underscores(_) and must be at "
        "least one character long");
  }
  if (!same_name(engine, "lua")) {
    return runtime::fail("ERR Engine '" + std::string(engine) + "' not found");
  }
  return *name;
}

// The ScriptServer that is used while a library loads. It runs no commands and enforces a timeout.
class Loading final : public ScriptServer {
 public:
  Loading(const CommandTimes& times, uint64_t timeout_us)
      : times_(times), until_us_(times.now_us() + timeout_us) {}

  void call(lua_State* lua) override { lua_pushnil(lua); }
  void set_protocol(int /*protocol*/) override {}
  const char* check_permission(lua_State* /*lua*/) override {
    return "ERR redis.acl_check_cmd can only be called from a running function";
  }
  const char* poll() override {
    return times_.now_us() < until_us_ ? nullptr : "ERR FUNCTION LOAD timeout";
  }

 private:
  const CommandTimes& times_;
  const uint64_t until_us_;
};

}  // namespace

runtime::Result<std::shared_ptr<const FunctionLibrary>> FunctionLibraries::load(
    const std::string& code, Replace replace) const {
  auto name = library_name(code);
  if (!name) return std::unexpected(name.error());
  if (name->size() > cluster::kTextNameBytesMax || code.size() > cluster::kTextBytesMax) {
    return runtime::fail("ERR a library has a name of up to 200 bytes, and 1 MiB of code");
  }
  if (replace == Replace::no && libraries_.contains(*name)) {
    return runtime::fail("ERR Library '" + *name + "' already exists");
  }
  return run(*std::move(name), code, kLoadUs);
}

runtime::Result<std::shared_ptr<const FunctionLibrary>> FunctionLibraries::run(
    std::string name, const std::string& code, uint64_t timeout_us) const {
  const std::shared_ptr<LuaState>& lua = scripts_.lua();
  Loading loading(times_, timeout_us);
  // The newline of the first line is kept, so that line numbers in errors are correct.
  auto registered = lua->load_library(std::string_view(code).substr(code.find('\n')), loading);
  if (!registered) return std::unexpected(registered.error());
  if (registered->empty()) return runtime::fail("ERR No functions registered");
  std::ranges::sort(*registered, {}, &LuaState::Function::name);
  auto library = std::make_shared<FunctionLibrary>();
  library->name = std::move(name);
  library->code = code;
  for (LuaState::Function& function : *registered) {
    auto script = std::make_shared<Script>(lua, function.reference);
    script->name = std::move(function.name);
    script->is_function = true;
    script->flags = function.flags;
    library->functions.push_back({std::move(script), std::move(function.description)});
  }
  return library;
}

std::optional<std::string> FunctionLibraries::conflicting_function(
    const FunctionLibrary& library, const std::set<std::string>& replaced) const {
  for (const auto& [name, other] : libraries_) {
    if (replaced.contains(name)) continue;
    for (const auto& mine : library.functions) {
      for (const auto& theirs : other->functions) {
        if (same_name(mine.script->name, theirs.script->name)) return mine.script->name;
      }
    }
  }
  return std::nullopt;
}

void FunctionLibraries::take(const std::shared_ptr<const cluster::SharedTexts>& libraries) {
  if (libraries == sources_) return;
  sources_ = libraries;
  ByName known = std::exchange(libraries_, {});
  functions_.clear();
  for (const auto& [name, library] : known) {
    if (!libraries->contains(name)) deleted_.insert(name);
  }
  for (const auto& [name, code] : *libraries) {
    std::shared_ptr<const FunctionLibrary>& library = libraries_[name];
    library = std::move(known[name]);
    if (library == nullptr || library->code != code) {
      // FUNCTION LOAD has already validated the library, so its short timeout does not apply.
      auto loaded = run(name, code, UINT32_MAX);
      if (!loaded) spdlog::warn("Functions of '{}': {}", name, redacted(loaded.error().message));
      library = loaded ? *std::move(loaded)
                       : std::make_shared<FunctionLibrary>(FunctionLibrary{name, code, {}});
    }
    for (const auto& function : library->functions) {
      functions_.emplace(runtime::lower_case(function.script->name), function.script);
    }
  }
}

std::shared_ptr<Script> FunctionLibraries::find(std::string_view function) const {
  const auto at = functions_.find(runtime::lower_case(function));
  return at == functions_.end() ? nullptr : at->second;
}

std::string FunctionLibraries::encode() const {
  RdbOutput output;
  for (const auto& [name, library] : libraries_) {
    output.byte(kFunctionsInFile);
    output.text(library->code);
  }
  return output.take();
}

}  // namespace quorate::redis
