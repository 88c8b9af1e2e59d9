#include "search/document_removal.h"

#include <memory>
#include <utility>
#include <vector>

#include "quorate/dispatch/acl/acl_users.h"
#include "quorate/dispatch/routing/request_checks.h"
#include "quorate/dispatch/session/local_client.h"
#include "quorate/dispatch/session/session_table.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis::search {
namespace {

class DocumentRemoval final : public LocalClient {
 public:
  using Done = std::move_only_function<void(const std::string&)>;

  DocumentRemoval(ShardEngine& engine, std::string index, uint64_t restricted_as, Done done)
      : LocalClient(engine.loop(), "dropindex:0"),
        engine_(engine),
        index_(std::move(index)),
        restricted_as_(restricted_as),
        done_(std::move(done)) {}

 private:
  static constexpr uint64_t kKeysPerPage = 50'000;

  void make_requests() override {
    if (unanswered() != 0) return;
    if (!error_.empty() || (keys_.empty() && !has_more_)) return end();
    for (const std::string& key : std::exchange(keys_, {})) request({"UNLINK", key});
    if (has_more_)
      request({"FT.SEARCH", index_, "*", "NOCONTENT", "LIMIT", "0", std::to_string(kKeysPerPage)});
  }

  void replied(std::string_view reply) override {
    if (is_error(reply)) error_ = reason_of(reply);
    if (!reply.starts_with('*')) return;
    ReplyReader in(reply);
    in.number('*');
    has_more_ = in.number(':') > kKeysPerPage;
    const auto user = engine_.users().find(restricted_as_);
    while (!in.rest().empty()) {
      const std::string_view args[] = {"UNLINK", keys_.emplace_back(in.bulk())};
      if (restricted_as_ != 0 &&
          (user == nullptr || user->denial(*engine_.commands().find(args), args))) {
        error_ = "NOPERM No permissions to access a key";
      }
      const Request unlink{.spec = engine_.commands().find(args), .args = args, .keys = {}};
      if (error_.empty()) error_ = owner_refusal(unlink, engine_);
    }
  }

  void end() {
    if (done_) std::exchange(done_, nullptr)(error_);
    close();
  }
  void closed() override {
    if (done_) std::exchange(done_, nullptr)("ERR the removal of the documents was interrupted");
  }

  ShardEngine& engine_;
  const std::string index_;
  const uint64_t restricted_as_;
  Done done_;
  std::vector<std::string> keys_;  // to be unlinked
  bool has_more_ = true;
  std::string error_;
};

}  // namespace

void remove_documents(ShardEngine& engine, std::string index, uint64_t restricted_as,
                      std::move_only_function<void(const std::string& error)> done) {
  // Ordinary clients count from 1, and those of the link to a master from 2^62.
  uint64_t client_id = uint64_t{1} << 61;
  while (engine.sessions().contains(client_id)) ++client_id;
  engine.sessions().open(
      std::make_unique<DocumentRemoval>(engine, std::move(index), restricted_as, std::move(done)),
      client_id, InternalClient::yes);
}

}  // namespace quorate::redis::search
