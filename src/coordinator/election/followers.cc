#include "coordinator/election/followers.h"

#include <algorithm>
#include <utility>

namespace quorate::coordinator {
namespace {

using Stage = InstallRequest::Stage;

constexpr uint64_t kInstallTimeoutUs = 5'000'000;
constexpr uint64_t kInstallRetryUs = 20'000;
constexpr uint64_t kCatchUpPollUs = 200'000;

}  // namespace

Followers::Followers(const ElectionParts& parts, std::shared_ptr<const TermLog> log,
                     const std::vector<object::NodeId>& installers, std::function<void()> on_change)
    : parts_(parts), log_(std::move(log)), on_change_(std::move(on_change)) {
  for (const object::NodeId& voter : parts_.voters()) {
    if (voter == log_->term().node) continue;
    followers_.push_back({voter, std::ranges::contains(installers, voter)});
  }
}

bool Followers::has_majority() const {
  const auto has_installed = [](const Follower& of) { return of.state != Installation::failed; };
  return 1 + static_cast<size_t>(std::ranges::count_if(followers_, has_installed)) >=
         log_->majority();
}

bool Followers::can_get_majority() const {
  const auto counts = [this](const Follower& of) {
    return of.state != Installation::failed || (of.is_installer && parts_.is_healthy(of.id));
  };
  return 1 + static_cast<size_t>(std::ranges::count_if(followers_, counts)) >= log_->majority();
}

bool Followers::is_complete(const object::NodeId& voter) const {
  const auto at = std::ranges::find(followers_, voter, &Follower::id);
  return at != followers_.end() && at->state == Installation::complete;
}

void Followers::doubt(const object::NodeId& voter) {
  const auto at = std::ranges::find(followers_, voter, &Follower::id);
  if (at != followers_.end()) at->is_in_doubt = true;
}

bool Followers::is_due(const Follower& follower) const {
  if (follower.has_request || (stage_ == Stage::proposed && !follower.is_installer)) return false;
  const bool lacks_commit = stage_ != Stage::proposed && followers_have_tails(log_->group()) &&
                            !log_->has_uncommitted() && follower.committed != log_->committed() &&
                            follower.state != Installation::failed;
  if (lacks_commit) return parts_.is_healthy(follower.id);
  const bool has_work = follower.state != Installation::complete || follower.is_in_doubt;
  return has_work && parts_.loop().clock().monotonic_us() >= follower.retry_at_us &&
         parts_.is_healthy(follower.id);
}

void Followers::update() {
  for (size_t i = 0; i < followers_.size(); ++i) {
    if (is_due(followers_[i])) send(i);
  }
}

// Sends an InstallRequest. The response is handled in a posted task, because a call may fail at
// once, and on_response() may destroy this object.
void Followers::send(size_t index) {
  Follower& follower = followers_[index];
  follower.has_request = true;
  follower.is_in_doubt = false;
  InstallRequest request{log_->term(), stage_, log_->committed(), {}, log_->last()};
  request.rollback = parts_.history().rollback;
  std::optional<uint64_t> committed;
  if (stage_ == Stage::proposed) {
    request.tail = parts_.tail.encoded();
  } else {
    committed = request.committed;
  }
  if (follower.state == Installation::failed) {
    // Send the records of two-phase commit. Once a majority has installed the term, leave out the
    // uncommitted outcomes, because the follower gets those with their log entries.
    request.records = parts_.shard.store().intents().encoded([&](const storage::RecordId& id) {
      return parts_.slots().contains(id.slot) &&
             (!committed || !parts_.tail.keys().outcomes.contains(id));
    });
  }
  auto done = [weak = weak_from_this(), &loop = parts_.loop(), index,
               committed](cluster::CallResult<Installation> response) {
    Installation result = response.value_or(Installation::failed);
    if (result > Installation::superseded) result = Installation::failed;
    loop.post([weak, index, committed, result] {
      if (const auto self = weak.lock()) self->on_response(index, committed, result);
    });
  };
  parts_.call(follower.id, std::move(request), kInstallTimeoutUs, std::move(done));
}

void Followers::on_response(size_t index, std::optional<uint64_t> committed, Installation result) {
  Follower& follower = followers_[index];
  follower.has_request = false;
  if (result == Installation::superseded) {
    is_superseded_ = true;
    return on_change_();
  }
  const bool is_installed = result != Installation::failed;
  const bool is_catching_up = result == Installation::installed;
  const uint64_t delay_us = is_catching_up ? kCatchUpPollUs : kInstallRetryUs;
  follower.state = result;
  follower.retry_at_us = parts_.loop().clock().monotonic_us() + delay_us;
  if (is_installed) {
    follower.committed = committed;
    storage::GroupHistory next = parts_.history();
    if (std::erase(next.rollback.quarantined, follower.id) != 0) {
      parts_.shard.history().save(parts_.id(), next);
      // The follower has dropped the changes that a rollback undid, and is out of quarantine. Send
      // all followers another InstallRequest, so that they accept its repairs again.
      for (Follower& other : followers_) other.is_in_doubt = true;
    }
    parts_.host().on_installed(follower.id);
  }
  // The timer only wakes the event loop, which calls update() at the end of each pass.
  if (!is_installed) retry_ = parts_.loop().start_timer(delay_us, 0, [] {});
  on_change_();
}

}  // namespace quorate::coordinator
