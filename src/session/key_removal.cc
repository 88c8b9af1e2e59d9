#include "quorate/session/key_removal.h"

#include <memory>
#include <utility>

#include "quorate/acl/acl_users.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/session/internal/local_client.h"
#include "quorate/session/session_table.h"

namespace quorate::redis {
namespace {

class KeyRemoval final : public LocalClient {
 public:
  KeyRemoval(ShardEnv& env, const AclUsers& users, KeyListing listing, KeysRemoved done)
      : LocalClient(env.loop(), "key-removal:0"),
        env_(env),
        users_(users),
        listing_(std::move(listing)),
        db_(database_for_acl(env, listing_.db)),
        done_(std::move(done)) {}

 private:
  void make_requests() override {
    if (unanswered() != 0) return;
    if (!error_.empty() || (keys_.empty() && listing_.request.empty())) return end();
    if (listing_.db != 0) return request({"SELECT", std::to_string(std::exchange(listing_.db, 0))});
    for (const std::string& key : std::exchange(keys_, {})) request({"UNLINK", key});
    if (listing_.request.empty()) return;
    request(std::vector<std::string_view>(listing_.request.begin(), listing_.request.end()));
  }

  void replied(std::string_view reply) override {
    ReplyReader in(reply);
    if (is_error(reply)) {
      error_ = reason_of(reply);
    } else if (reply.starts_with(':')) {
      removed_ += in.number(':');
    } else if (reply.starts_with('*')) {
      listing_.read_header(in, listing_.request);
      while (in.ok() && !in.rest().empty() && error_.empty()) add(in.bulk());
    }
  }

  void add(std::string_view key) {
    const std::string_view args[] = {"UNLINK", key};
    const Request unlink{.spec = env_.commands().find(args), .args = args, .keys = {}};
    if (listing_.restricted_as != 0) {
      const auto user = users_.find(listing_.restricted_as);
      const auto denial = user == nullptr ? AclDenial() : user->denial(*unlink.spec, args, db_);
      if (denial && denial->reason == AclDenial::Reason::command) {
        error_ = "NOPERM No permissions to run the 'unlink' command";
      } else if (denial && denial->reason == AclDenial::Reason::database) {
        error_ = "NOPERM No permissions to access database";
      } else if (denial && !listing_.skips_denied_keys) {
        error_ = "NOPERM No permissions to access a key";
      }
      if (denial) return;
    }
    error_ = owner_refusal(unlink, env_);
    keys_.emplace_back(key);
  }

  void end() {
    if (error_.empty()) {
      std::exchange(done_, nullptr)(removed_);
    } else {
      std::exchange(done_, nullptr)(std::unexpected(error_));
    }
    close();
  }
  void closed() override {
    if (!done_) return;
    std::exchange(done_, nullptr)(std::unexpected("ERR the removal of the keys was interrupted"));
  }

  ShardEnv& env_;
  const AclUsers& users_;
  KeyListing listing_;
  const SelectedDatabase db_;
  KeysRemoved done_;
  std::vector<std::string> keys_;  // to be unlinked
  uint64_t removed_ = 0;
  std::string error_;
};

}  // namespace

void remove_listed_keys(ShardEnv& env, SessionTable& sessions, const AclUsers& users,
                        KeyListing listing, KeysRemoved done) {
  sessions.open_internal(
      std::make_unique<KeyRemoval>(env, users, std::move(listing), std::move(done)));
}

}  // namespace quorate::redis
