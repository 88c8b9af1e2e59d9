// CommandSpec is the one declarative description of a command. Routing, arity checks, COMMAND, ACL
// and the compatibility page are all derived from it.
//
// Each file of commands ends with an array of constant CommandSpecs. CommandTable (command_table.h)
// copies them, fills in the derived fields, and finds them by name. The documentation fields
// (syntax, since, complexity, summary, tips, history, doc_flags and the group's name) only appear
// in replies; behavior depends on flags and options.
//
// Values, flags and categories are those of Redis 7.2's COMMAND INFO and COMMAND DOCS. Thread:
// constant after startup, and read by all threads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "quorate/coordinator/leadership/quorum_choice.h"
#include "quorate/protocol/resp/request_parser.h"
#include "quorate/protocol/table/command_code.h"

namespace quorate::redis {

class CommandContext;
struct CommandSpec;
struct TypeOps;
using CommandHandler = void (*)(CommandContext&);

// A view of a constant array. Unlike std::span it allows an incomplete element type, so that a
// CommandSpec can have a list of subcommands.
template <class T>
class ConstList {
 public:
  constexpr ConstList() = default;
  // Implicit, so that an entry just names its array.
  template <size_t N>  // NOLINTNEXTLINE(google-explicit-constructor)
  constexpr ConstList(const T (&items)[N]) : first_(items), size_(N) {}
  constexpr ConstList(const T* first, size_t size) : first_(first), size_(size) {}

  constexpr const T* begin() const { return first_; }
  constexpr const T* end() const { return first_ + size_; }
  constexpr size_t size() const { return size_; }
  constexpr bool empty() const { return size_ == 0; }
  constexpr const T& operator[](size_t index) const { return first_[index]; }

 private:
  const T* first_ = nullptr;
  size_t size_ = 0;
};

// A set of flags. The order of the bits is the order in which Redis lists their names.
using Bits = uint32_t;

struct NamedBit {
  Bits bit;
  std::string_view name;
};

namespace command_flag {
inline constexpr Bits kWrite = 1u << 0;
inline constexpr Bits kReadonly = 1u << 1;
inline constexpr Bits kDenyOom = 1u << 2;
inline constexpr Bits kModule = 1u << 3;
inline constexpr Bits kAdmin = 1u << 4;
inline constexpr Bits kPubsub = 1u << 5;
inline constexpr Bits kNoScript = 1u << 6;
inline constexpr Bits kBlocking = 1u << 7;
inline constexpr Bits kLoading = 1u << 8;
inline constexpr Bits kStale = 1u << 9;
inline constexpr Bits kSkipMonitor = 1u << 10;
inline constexpr Bits kSkipSlowlog = 1u << 11;
inline constexpr Bits kAsking = 1u << 12;
inline constexpr Bits kFast = 1u << 13;
inline constexpr Bits kNoAuth = 1u << 14;
inline constexpr Bits kMayReplicate = 1u << 15;
inline constexpr Bits kNoMandatoryKeys = 1u << 16;
inline constexpr Bits kNoAsyncLoading = 1u << 17;
inline constexpr Bits kNoMulti = 1u << 18;
inline constexpr Bits kMovableKeys = 1u << 19;  // derived: the key specs do not find every key
inline constexpr Bits kAllowBusy = 1u << 20;
// As in Redis, COMMAND INFO does not list these.
inline constexpr Bits kProtected = 1u << 21;             // needs enable-debug-command
inline constexpr Bits kTouchesArbitraryKeys = 1u << 22;  // keys that no argument names
// Quorate's own flags, which are not listed either.
// Its complexity is O(1), at least for each element that it handles. With few arguments, its
// duration is only sampled (command_times.h).
inline constexpr Bits kConstantTime = 1u << 23;
// In every call, the argument after the key is a field or member of it, which can be prefetched.
inline constexpr Bits kNamesElement = 1u << 24;
// The timeout of this blocking command is its first argument and not its last.
inline constexpr Bits kTimeoutFirst = 1u << 25;
// The server sends it to itself. Clients cannot call it once any command has been renamed.
inline constexpr Bits kInternal = 1u << 26;
// Its keys are found by MigrateOptions. The handler locks them itself, so it runs on the
// connection's shard and without CommandContext::keys.
inline constexpr Bits kMigrates = 1u << 27;
// It adds to a queue or an index, so it waits for the connection's earlier writes of other keys.
inline constexpr Bits kHandsOnWork = 1u << 28;
// It reveals or changes the keys of every database, so ACL rules must allow them all.
inline constexpr Bits kUsesAllDatabases = 1u << 29;
// It reveals keys of the selected database, although neither its key specs nor its ACL categories
// say so.
inline constexpr Bits kUsesSelectedDatabase = 1u << 30;
}  // namespace command_flag

namespace acl_category {
inline constexpr Bits kKeyspace = 1u << 0;
inline constexpr Bits kRead = 1u << 1;
inline constexpr Bits kWrite = 1u << 2;
inline constexpr Bits kSet = 1u << 3;
inline constexpr Bits kSortedSet = 1u << 4;
inline constexpr Bits kList = 1u << 5;
inline constexpr Bits kHash = 1u << 6;
inline constexpr Bits kString = 1u << 7;
inline constexpr Bits kArray = 1u << 8;
inline constexpr Bits kBitmap = 1u << 9;
inline constexpr Bits kHyperLogLog = 1u << 10;
inline constexpr Bits kGeo = 1u << 11;
inline constexpr Bits kStream = 1u << 12;
inline constexpr Bits kPubsub = 1u << 13;
inline constexpr Bits kAdmin = 1u << 14;
inline constexpr Bits kFast = 1u << 15;
inline constexpr Bits kSlow = 1u << 16;
inline constexpr Bits kBlocking = 1u << 17;
inline constexpr Bits kDangerous = 1u << 18;
inline constexpr Bits kConnection = 1u << 19;
inline constexpr Bits kTransaction = 1u << 20;
inline constexpr Bits kScripting = 1u << 21;
inline constexpr Bits kJson = 1u << 22;
inline constexpr Bits kBloom = 1u << 23;
inline constexpr Bits kCountMin = 1u << 24;
inline constexpr Bits kSearch = 1u << 25;
inline constexpr Bits kCuckoo = 1u << 26;
inline constexpr Bits kTopK = 1u << 27;
inline constexpr Bits kTDigest = 1u << 28;
inline constexpr Bits kTimeSeries = 1u << 29;
}  // namespace acl_category

namespace key_flag {
// How the command treats the key as a whole. Exactly one of these four is set.
inline constexpr Bits kRo = 1u << 0;  // its value is only read
inline constexpr Bits kRw = 1u << 1;  // read and written
inline constexpr Bits kOw = 1u << 2;  // overwritten, whatever it was
inline constexpr Bits kRm = 1u << 3;  // removed
// How the command treats the user's data in the key.
inline constexpr Bits kAccess = 1u << 4;  // returned, copied or tested
inline constexpr Bits kUpdate = 1u << 5;
inline constexpr Bits kInsert = 1u << 6;
inline constexpr Bits kDelete = 1u << 7;
inline constexpr Bits kNotKey = 1u << 8;  // routed like a key (a shard channel)
inline constexpr Bits kIncomplete = 1u << 9;
inline constexpr Bits kVariableFlags = 1u << 10;  // the flags depend on other arguments
}  // namespace key_flag

ConstList<NamedBit> command_flag_names();
ConstList<NamedBit> acl_category_names();  // without the '@'
ConstList<NamedBit> key_flag_names();

// An option of a command, and the number of arguments that follow it.
struct ValuedOption {
  std::string_view name;
  uint8_t values = 1;
};

// A key spec, as in Redis 7: it says where the search for keys begins and how it continues. Indexes
// count the command's name as 0.
struct KeySpec {
  enum class Begin : uint8_t { index, keyword, unknown };
  enum class Find : uint8_t { range, keynum, unknown };

  Bits flags = 0;
  Begin begin = Begin::index;
  int16_t index = 1;              // index: the argument
  std::string_view keyword = {};  // keyword: the token before the first key
  int16_t start_from = 1;  // keyword: where the search begins; negative: from the end, backwards
  Find find = Find::range;
  int16_t last_key = 0;       // range: relative to the first key; negative: from the end
  int16_t key_step = 1;       // range, keynum
  int16_t limit = 0;          // range: with a negative last_key, 1/limit of the arguments
  int16_t key_num_index = 0;  // keynum: the argument with the number, relative to the begin
  int16_t first_key = 1;      // keynum: the first key, relative to the begin
  std::string_view notes = {};
  // keyword: where the command's options begin, and those that have values. The server parses the
  // options, so that it never takes a value for the keyword. `start_from` is only for clients.
  int16_t first_option = 1;
  ConstList<ValuedOption> options = {};
};

struct HistoryEntry {
  std::string_view since;
  std::string_view change;
};

namespace doc_flag {
inline constexpr Bits kDeprecated = 1u << 0;
inline constexpr Bits kSyscmd = 1u << 1;
}  // namespace doc_flag

// What the commands of a group act on, as far as routing and transactions depend on it.
enum class Subject : uint8_t { other, server, cluster, connection, transaction };

struct CommandGroup {
  std::string_view name = {};  // For COMMAND DOCS only.
  Subject subject = Subject::other;
  // Whether the read commands of the group are routed as reads of a string and not of a collection.
  bool expects_strings = false;
};

// The groups that belong to no data type.
namespace command_group {
inline constexpr CommandGroup kCluster{.name = "cluster", .subject = Subject::cluster};
inline constexpr CommandGroup kConnection{.name = "connection", .subject = Subject::connection};
inline constexpr CommandGroup kDynamo{.name = "dynamo", .expects_strings = true};
inline constexpr CommandGroup kGeneric{.name = "generic"};
inline constexpr CommandGroup kPubsub{.name = "pubsub"};
inline constexpr CommandGroup kScripting{.name = "scripting"};
inline constexpr CommandGroup kSentinel{.name = "sentinel"};
inline constexpr CommandGroup kServer{.name = "server", .subject = Subject::server};
inline constexpr CommandGroup kTransactions{.name = "transactions",
                                            .subject = Subject::transaction};
}  // namespace command_group

enum class Combine : uint8_t {
  ok,     // OK
  sum,    // the sum of integer replies
  array,  // an array of all replies, or of their elements, in order
};

// How a cluster combines the replies to a command that works on the whole key space, such as KEYS
// (scatter-gather). Each node runs the request for the slots that it leads (CommandContext::slots).
enum class Gather : uint8_t {
  none,      // the command concerns only this node
  ok,        // OK if all replies are OK
  sum,       // the sum of integer replies
  sums,      // the element-wise sum of arrays; a handler uses it for a part of its reply
  elements,  // an array of the elements of all arrays
  pick,      // a weighted random choice among replies of the form [weight, reply]
  pages,     // one node after the other, as the cursor says
  // The handler runs on the connection's shard, and starts a GatheredRequest itself if it needs
  // one. The parts have the form of `elements`.
  by_handler,
};

// The fields of a CommandSpec that most commands leave at their defaults.
struct CommandOptions {
  // The ACL categories, if they differ from the family's. The table adds those that the flags
  // imply.
  Bits categories = 0;
  // For a key spec with kVariableFlags, returns the key flags of a particular call.
  Bits (*key_flags)(Args) = nullptr;
  ConstList<std::string_view> tips = {};
  ConstList<HistoryEntry> history = {};
  Bits doc_flags = 0;
  std::string_view deprecated_since = {};
  std::string_view replaced_by = {};
  ConstList<CommandSpec> subcommands = {};  // In the table, this refers to the table's copies.
  // For a command with the options R or W, returns the quorums that a call requests, if they are
  // valid.
  coordinator::QuorumChoice (*quorums)(Args) = nullptr;
  // For a command that names the database of its second key, such as MOVE, returns that database.
  int64_t (*second_database)(Args, uint16_t of_client) = nullptr;
  // For a multi-key command that can be split, the equivalent command for one key and how the
  // replies are combined. Each part then runs on the owner of its key.
  std::string_view per_key = {};
  Combine combine = Combine::ok;
  // The command copies or moves the value of its first key to its second. A large value is
  // transferred in parts.
  bool transfers_value = false;
  // The third argument is a DUMP payload. A large one is written in pieces (piece_restore.h).
  bool restores = false;
  // The command pops from the first of its keys that is not empty, as BLPOP does.
  bool pops_first = false;
  // Returns whether a call may need keys whose names are stored in its own keys (linked_keys.h).
  bool (*follows_links)(Args) = nullptr;
  Gather gather = Gather::none;
  // The command finds its keys by a filter. In a cluster it adds them to the locks of its
  // transaction or script, which therefore needs the script lock.
  bool locks_matches = false;
  // The command uses the client's state, so it only runs on the connection's shard.
  bool on_connection_shard = false;
  // Its reply differs between replicas (cursors, the order of fields, usage counts), so in a
  // cluster only the key's leader runs it.
  bool on_leader = false;
  // The command has no keys, and every node of a cluster must run it (node_requests.h).
  bool everywhere = false;
};

struct CommandSpec : CommandOptions {
  constexpr CommandSpec(std::string_view its_name, int32_t its_arity, Bits its_flags,
                        ConstList<KeySpec> its_keys, CommandHandler its_handler,
                        std::string_view its_syntax, std::string_view its_since,
                        std::string_view its_complexity, std::string_view its_summary,
                        const CommandOptions& options = {})
      : CommandOptions(options),
        name(its_name),
        arity(its_arity),
        flags(its_flags),
        keys(its_keys),
        handler(its_handler),
        syntax(its_syntax),
        since(its_since),
        complexity(its_complexity),
        summary(its_summary) {}

  std::string_view name;  // lower case; a subcommand's own name ("get" of "config|get")
  int32_t arity;          // Counts the name, too. A negative arity is a minimum.
  Bits flags;
  ConstList<KeySpec> keys;
  CommandHandler handler;   // Null for a container, which only has subcommands.
  std::string_view syntax;  // The arguments after the name (command_syntax.h).
  std::string_view since;
  std::string_view complexity;
  std::string_view summary;

  // Set by the table.
  CommandGroup group = {};
  const TypeOps* type = nullptr;           // The data type that the command belongs to, if any.
  std::string_view full_name = {};         // "config|get"
  const CommandSpec* container = nullptr;  // Set for a subcommand.
  uint16_t id = 0;                         // A dense index for counters; subcommands have one, too.
  uint16_t single_key = 0;  // The index of the only key, or 0 if keys_of() must search.
  int32_t first_key = 0;    // the legacy key range of COMMAND INFO
  int32_t last_key = 0;
  int32_t key_step = 0;
  CommandCode code = CommandCode::other;

  bool arity_fits(size_t args) const {
    return arity >= 0 ? args == static_cast<size_t>(arity) : args >= static_cast<size_t>(-arity);
  }
  // For a command with `per_key`, the arguments after the last key, which every part repeats.
  Args shared_arguments(Args args) const {
    return args.last(static_cast<size_t>(last_key < 0 ? -1 - last_key : 0));
  }
  bool has(Bits flag) const { return (flags & flag) != 0; }
  // Whether the command may change keys, which includes scripts.
  bool may_write() const {
    return has(command_flag::kWrite) ||
           (has(command_flag::kNoMandatoryKeys) && !has(command_flag::kReadonly));
  }
  // Whether the command changes keys that it does not name, as FLUSHALL does.
  bool changes_unnamed_keys() const {
    return has(command_flag::kWrite) && keys.empty() && group.subject == Subject::server;
  }
  bool changes_subscriptions() const {
    return code == CommandCode::subscribe || code == CommandCode::psubscribe ||
           code == CommandCode::ssubscribe || code == CommandCode::unsubscribe ||
           code == CommandCode::punsubscribe || code == CommandCode::sunsubscribe;
  }
  // Whether it reads or changes keys.
  bool uses_data() const {
    return !keys.empty() || has(command_flag::kWrite | command_flag::kReadonly);
  }
};

}  // namespace quorate::redis
