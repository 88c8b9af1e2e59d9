#include "quorate/scripts/script_library.h"

#include <algorithm>

#include "quorate/object/hex.h"
#include "quorate/protocol/table/command_table.h"
#include "quorate/runtime/digest.h"
#include "quorate/runtime/words.h"

namespace quorate::redis {
namespace {

// The optional first line of a script, such as "#!lua flags=no-writes".
struct Shebang {
  std::optional<Bits> flags = {};
  size_t size = 0;  // length of the line
};

runtime::Result<Bits> parse_flags(std::string_view names) {
  Bits flags = 0;
  while (!names.empty()) {
    const std::string_view name = runtime::next_word(names, ',');
    const auto* const flag = std::ranges::find(kScriptFlags, name, &NamedBit::name);
    if (flag == std::end(kScriptFlags)) {
      return runtime::fail("ERR Unexpected flag in script shebang: " + std::string(name));
    }
    flags |= flag->bit;
  }
  return flags;
}

runtime::Result<Shebang> parse_shebang(std::string_view text) {
  if (!text.starts_with("#!")) return Shebang{};
  const size_t end = text.find('\n');
  if (end == std::string_view::npos) return runtime::fail("ERR Invalid script shebang");
  Shebang shebang{.flags = 0, .size = end};
  std::string_view words = text.substr(2, end - 2);
  bool first = true;
  while (!words.empty()) {
    const std::string_view word = runtime::next_word(words);
    if (std::exchange(first, false)) {
      if (word == "lua") continue;
      return runtime::fail("ERR Unexpected engine in script shebang: #!" + std::string(word));
    }
    constexpr std::string_view kFlags = "flags=";
    if (!word.starts_with(kFlags)) {
      return runtime::fail("ERR Unknown lua shebang option: " + std::string(word));
    }
    const auto flags = parse_flags(word.substr(kFlags.size()));
    if (!flags) return std::unexpected(flags.error());
    *shebang.flags |= *flags;
  }
  return shebang;
}

}  // namespace

std::string ScriptLibrary::digest_of(std::string_view text) {
  return object::to_hex(runtime::sha1(text));
}

std::shared_ptr<Script> ScriptLibrary::find(std::string_view digest) const {
  const auto at = scripts_.find(runtime::lower_case(digest));
  return at == scripts_.end() ? nullptr : at->second;
}

runtime::Result<std::shared_ptr<Script>> ScriptLibrary::add(std::string_view text, Keep keep) {
  if (const auto known = by_text_.find(text); known != by_text_.end()) {
    auto& place = known->second->lru_place;
    if (place && keep == Keep::until_flushed) {
      lru_.erase(*place);
      place.reset();
    }
    return known->second;
  }
  const auto shebang = parse_shebang(text);
  if (!shebang) return std::unexpected(shebang.error());
  // The newline of the shebang is kept, so that line numbers in errors are correct.
  const auto function = lua()->compile(text.substr(shebang->size));
  if (!function) {
    return runtime::fail("ERR Error compiling script (new function): " + function.error().message);
  }
  auto script = std::make_shared<Script>(lua_, *function);
  script->name = digest_of(text);
  script->text = text;
  script->flags = shebang->flags;
  if (!scripts_.emplace(script->name, script).second)
    return scripts_.at(script->name);  // a collision
  by_text_.emplace(script->text, script);
  text_bytes_ += text.size();
  if (keep == Keep::until_evicted) {
    if (lru_.size() == kEvictableMax) evict_oldest();
    script->lru_place = lru_.insert(lru_.end(), script.get());
    ++evictable_added_;
  }
  return script;
}

void ScriptLibrary::evict_oldest() {
  const auto oldest = scripts_.find(lru_.front()->name);
  lru_.pop_front();
  text_bytes_ -= oldest->second->text.size();
  by_text_.erase(oldest->second->text);
  scripts_.erase(oldest);
  ++evicted_;
}

void ScriptLibrary::learn(std::string_view text, Keep keep) {
  const auto script = add(text, keep);
  if (!script) return;
  (*script)->shared_at = evictable_added_;
  note_call(**script);
}

bool ScriptLibrary::note_call(Script& script) {
  constexpr uint64_t kAddedPerSharing = kEvictableMax / 10;
  if (!script.lru_place) return false;
  lru_.splice(lru_.end(), lru_, *script.lru_place);
  if (script.shared_at && evictable_added_ - *script.shared_at < kAddedPerSharing) return false;
  script.shared_at = evictable_added_;
  return true;
}

void ScriptLibrary::clear() {
  lru_.clear();
  by_text_.clear();
  scripts_.clear();
  text_bytes_ = 0;
}

const std::shared_ptr<LuaState>& ScriptLibrary::lua() {
  if (lua_ == nullptr) lua_ = std::make_shared<LuaState>(redis_version_, random_.next());
  return lua_;
}

}  // namespace quorate::redis
