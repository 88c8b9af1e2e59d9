#include "quorate/cluster/node_identity.h"

#include <cerrno>
#include <charconv>
#include <fmt/format.h>
#include <map>

#include "quorate/object/hex.h"
#include "quorate/object/key.h"
#include "quorate/runtime/mutants.h"
#include "quorate/runtime/words.h"

namespace quorate::cluster {
namespace {

constexpr std::string_view kFirstLine = "quorate-node 1";

template <class Number>
bool read_number(std::string_view text, Number& value, int base = 10) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  return error == std::errc{} && end == text.data() + text.size();
}

uint64_t checksum(std::string_view text) { return object::key_hash(text, 0); }

// Parses the "name value" lines before the checksum line. Returns nullopt if the checksum is
// missing or wrong.
std::optional<std::map<std::string, std::string, std::less<>>> read_lines(std::string_view text) {
  const size_t check = text.rfind("check ");
  if (check == std::string_view::npos) return std::nullopt;
  uint64_t expected = 0;
  std::string_view digits = text.substr(check + 6);
  if (!digits.ends_with('\n')) return std::nullopt;
  digits.remove_suffix(1);
  if (!read_number(digits, expected, 16) || expected != checksum(text.substr(0, check))) {
    return std::nullopt;
  }
  std::map<std::string, std::string, std::less<>> lines;
  text = text.substr(0, check);
  while (!text.empty()) {
    std::string_view line = runtime::next_word(text, '\n');
    const std::string_view name = runtime::next_word(line);
    lines.emplace(name, line);
  }
  return lines;
}

}  // namespace

std::string random_hex(runtime::Random& random, size_t count) {
  std::string bytes(count, '\0');
  random.fill({reinterpret_cast<unsigned char*>(bytes.data()), bytes.size()});
  return object::to_hex(bytes);
}

NodeIdentity NodeIdentity::make(runtime::Random& random) {
  NodeIdentity identity;
  random.fill(identity.node);
  for (uint64_t* const secret : {&identity.hash_seed, &identity.cluster_key}) {
    random.fill({reinterpret_cast<unsigned char*>(secret), sizeof *secret});
  }
  identity.store_id = random_hex(random, 16);
  identity.clean = true;
  identity.actors.intern(identity.actor());
  return identity;
}

// An identity of an earlier release has no boot ID. That release took every stop for a crash.
void NodeIdentity::note_boot(const std::string& id, bool will_sync_always) {
  const bool has_rebooted = !boot_id.empty() && boot_id != id;
  if (has_rebooted && !clean && !syncs_always) power_loss_start = starts + 1;
  boot_id = id;
  syncs_always = will_sync_always && (syncs_always || clean || has_rebooted);
}

bool NodeIdentity::begin_incarnation(bool store_known) {
  const bool unclean = !clean && !runtime::mutant(runtime::Mutant::epoch_reused);
  const bool fresh = unclean || !store_known;
  if (fresh) ++epoch;
  clean = false;
  ++starts;
  actors.intern(actor());
  return fresh;
}

void NodeIdentity::begin_member_incarnation(runtime::Random& random) {
  // The range lies above the epochs that a lone node counts through, and fits a client's signed
  // 32-bit integer.
  constexpr uint32_t kEpochMin = 1 << 20, kEpochs = 2'000'000'000;
  if (!runtime::mutant(runtime::Mutant::member_counts_epochs)) {
    while (actors.find(actor())) epoch = kEpochMin + static_cast<uint32_t>(random.below(kEpochs));
    clean = true;  // no dot was issued under this epoch
  }
  begin_incarnation(true);
}

std::set<uint32_t> NodeIdentity::epochs() const {
  std::set<uint32_t> own;
  for (size_t i = 0; i < actors.size(); ++i) {
    const object::Actor& known = *actors.actor(static_cast<object::ActorId>(i));
    if (known.node == node) own.insert(known.epoch);
  }
  return own;
}

std::string NodeIdentity::encode() const {
  std::string actor_bytes;
  actors.encode(actor_bytes);
  std::string text = fmt::format(
      "{}\nnode {}\nepoch {}\nstarts {}\nhash-seed {:016x}\ncluster-key {:016x}\nstore {}\nclean "
      "{}\nactors {}\n",
      kFirstLine, object::node_id_text(node), epoch, starts, hash_seed, cluster_key, store_id,
      clean ? "yes" : "no", object::to_hex(actor_bytes));
  text += fmt::format("boot {}\nsyncs-always {}\npower-loss {}\nunproven {}\n", boot_id,
                      syncs_always ? "yes" : "no", power_loss_start, unproven_start);
  return text + fmt::format("check {:016x}\n", checksum(text));
}

runtime::Result<NodeIdentity> NodeIdentity::decode(std::string_view text) {
  // If the checksum fits this release's first line, another one is damage.
  const std::string first_line = std::string(kFirstLine) + "\n";
  const std::string_view rest = text.substr(std::min(text.size(), first_line.size()));
  if (text.starts_with("quorate-node ") && !text.starts_with(first_line) &&
      !read_lines(first_line + std::string(rest))) {
    return runtime::fail("its format is newer than this release reads");
  }
  auto lines = read_lines(text);
  if (!lines) return std::unexpected(runtime::Error{EBADMSG, "it is damaged (checksum)"});
  auto& of = *lines;
  // Earlier releases used one number for both.
  of.emplace("cluster-key", of["hash-seed"]);
  of.emplace("power-loss", "0");
  of.emplace("unproven", "0");
  NodeIdentity identity;
  const auto node = object::parse_node_id(of["node"]);
  const auto actor_bytes = object::from_hex(of["actors"]);
  if (!node || !actor_bytes || !read_number(of["epoch"], identity.epoch) ||
      !read_number(of["starts"], identity.starts) ||
      !read_number(of["power-loss"], identity.power_loss_start) ||
      !read_number(of["unproven"], identity.unproven_start) ||
      !read_number(of["hash-seed"], identity.hash_seed, 16) ||
      !read_number(of["cluster-key"], identity.cluster_key, 16) || of["store"].size() != 32) {
    return runtime::fail("it is damaged (a line is missing or malformed)");
  }
  auto actors = object::ActorTable::decode(*actor_bytes);
  if (!actors) return std::unexpected(actors.error());
  identity.node = *node;
  identity.store_id = of["store"];
  identity.clean = of["clean"] == "yes";
  identity.boot_id = of["boot"];
  identity.syncs_always = of["syncs-always"] == "yes";
  identity.actors = std::move(*actors);
  return identity;
}

runtime::Result<std::optional<NodeIdentity>> load_identity(runtime::FileSystem& files,
                                                           const std::string& path) {
  if (!files.exists(path)) return std::nullopt;
  const auto text = runtime::read_file(files, path);
  if (!text) return std::unexpected(text.error());
  auto identity = NodeIdentity::decode(*text);
  if (!identity) {
    identity.error().message.insert(0, path + ": ");
    return std::unexpected(identity.error());
  }
  return std::optional(std::move(*identity));
}

runtime::Status save_identity(runtime::FileSystem& files, const std::string& path,
                              const NodeIdentity& identity) {
  return runtime::replace_file(files, path, identity.encode());
}

}  // namespace quorate::cluster
