// LocalClient is the base class of internal clients. It is a Stream within the process, and acts as
// the client's end of a session.
//
// Its requests are routed to shards and nodes like those of any client, and they wait for the same
// reasons. Ownership: the session owns it. Thread: the loop's.
#pragma once

#include <deque>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <string_view>

#include "quorate/protocol/resp/request_parser.h"
#include "quorate/runtime/loop.h"
#include "quorate/runtime/stream.h"

namespace quorate::redis {

class LocalClient : public runtime::Stream {
 public:
  void start(runtime::StreamHandler& handler) final;
  void pause_reading() final { paused_ = true; }
  void resume_reading() final;
  size_t try_write(std::string_view bytes) final;
  void write(std::string_view /*bytes*/) final {}  // try_write() takes all
  void close() final;
  std::string peer_address() const final { return name_; }
  std::string local_address() const final { return name_; }

 protected:
  // `name` is shown as the client's address.
  LocalClient(runtime::Loop& loop, std::string name) : loop_(loop), name_(std::move(name)) {}

  void request(std::span<const std::string_view> words);
  void request(std::initializer_list<std::string_view> words) {
    request(std::span(words.begin(), words.size()));
  }
  // Adds a request that is already encoded in RESP.
  void encoded_request(std::string_view request) {
    building_.bytes += request;
    note_request();
  }
  size_t request_bytes() const { return building_.bytes.size(); }  // not sent yet
  size_t unanswered() const { return unanswered_; }
  // Returns the request to which the current call of replied() belongs. The result is valid until
  // the parser is used again.
  Args replied_request(RequestParser& parser) const;
  // Schedules a call of make_requests() for a later pass of the event loop.
  void go_on();

 private:
  // Adds the next requests, if there are any. It is called when all earlier requests have been
  // sent, and again when all have their replies.
  virtual void make_requests() = 0;
  virtual void replied(std::string_view reply) = 0;
  virtual void closed() = 0;

  // The requests of one call of make_requests().
  struct Batch {
    std::string bytes;
    size_t requests = 0, answered = 0;
  };

  void note_request() {
    ++building_.requests;
    ++unanswered_;
  }
  // Posts the task to the loop. It is dropped if this client no longer exists.
  void post(runtime::Task task);
  void send();

  runtime::Loop& loop_;
  const std::string name_;
  runtime::StreamHandler* session_ = nullptr;
  bool paused_ = false, send_posted_ = false, closed_ = false;
  Batch building_;
  std::deque<Batch> batches_;  // all but the last have been sent
  size_t sent_bytes_ = 0;      // of the last batch
  size_t unanswered_ = 0;
  std::string replies_;  // an incomplete reply
  std::shared_ptr<LocalClient*> alive_ = std::make_shared<LocalClient*>(this);
};

}  // namespace quorate::redis
