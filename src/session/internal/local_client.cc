#include "quorate/session/internal/local_client.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "quorate/protocol/resp/command_text.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {

void LocalClient::post(runtime::Task task) {
  loop_.post([alive = std::weak_ptr(alive_), task = std::move(task)]() mutable {
    if (!alive.expired()) task();
  });
}

void LocalClient::start(runtime::StreamHandler& handler) {
  session_ = &handler;
  go_on();
}

void LocalClient::resume_reading() {
  paused_ = false;
  go_on();
}

void LocalClient::request(std::span<const std::string_view> words) {
  append_command(building_.bytes, words);
  note_request();
}

Args LocalClient::replied_request(RequestParser& parser) const {
  parser.limits().bulk_bytes_max = INT64_MAX;
  const Batch& batch = batches_.front();
  std::string_view requests = batch.bytes;
  for (size_t before = batch.answered; before > 0; --before) {
    parser.parse(requests);
    requests.remove_prefix(parser.consumed());
  }
  parser.parse(requests);
  return parser.args();
}

void LocalClient::go_on() {
  if (std::exchange(send_posted_, true)) return;
  post([this] { send(); });
}

void LocalClient::send() {
  send_posted_ = false;
  if (paused_ || closed_) return;
  if (batches_.empty() || sent_bytes_ == batches_.back().bytes.size()) {
    make_requests();
    if (closed_ || building_.requests == 0) return;
    batches_.push_back(std::exchange(building_, {}));
    sent_bytes_ = 0;
  }
  const std::string& requests = batches_.back().bytes;
  const std::span<char> to = session_->read_buffer();
  const size_t size = std::min(to.size(), requests.size() - sent_bytes_);
  std::memcpy(to.data(), requests.data() + sent_bytes_, size);
  sent_bytes_ += size;
  go_on();
  session_->on_read(size);
}

size_t LocalClient::try_write(std::string_view bytes) {
  replies_ += bytes;
  std::string_view rest = replies_;
  for (size_t size = reply_bytes(rest); size != 0 && !closed_; size = reply_bytes(rest)) {
    --unanswered_;
    replied(rest.substr(0, size));
    rest.remove_prefix(size);
    Batch& batch = batches_.front();
    if (++batch.answered == batch.requests) batches_.pop_front();
  }
  replies_.erase(0, replies_.size() - rest.size());
  if (unanswered_ == 0) go_on();
  return bytes.size();
}

void LocalClient::close() {
  if (std::exchange(closed_, true)) return;
  closed();
  post([this] { session_->on_closed(); });
}

}  // namespace quorate::redis
