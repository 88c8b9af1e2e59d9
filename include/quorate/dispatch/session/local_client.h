// LocalClient: a client within the process, the other end of a session.
//
// So what it wants goes the usual way of requests, to whatever shards and nodes, and whatever holds
// a client up holds this up, too. Thread: that of the loop.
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
  // `name`: what CLIENT LIST shows as its address.
  LocalClient(runtime::Loop& loop, std::string name) : loop_(loop), name_(std::move(name)) {}

  void request(std::span<const std::string_view> words);
  void request(std::initializer_list<std::string_view> words) {
    request(std::span(words.begin(), words.size()));
  }
  // One that is encoded as clients send it.
  void encoded_request(std::string_view request) {
    making_.bytes += request;
    note_request();
  }
  size_t request_bytes() const { return making_.bytes.size(); }  // of those that are being made
  size_t unanswered() const { return unanswered_; }
  // What the reply is about that replied() gets. Valid until the parser's next use.
  Args answered_request(RequestParser& parser) const;
  // Has make_requests() called, in a turn of its own.
  void go_on();
  // Posts back to the loop, where the task runs if this is still there.
  std::function<void(runtime::Task)> way_back();

 private:
  // Is called when all requests were sent, and again when all were answered. May make none.
  virtual void make_requests() = 0;
  virtual void replied(std::string_view reply) = 0;
  virtual void closed() = 0;

  // Requests that were made together.
  struct Batch {
    std::string bytes;
    size_t requests = 0, answered = 0;
  };

  void note_request() {
    ++making_.requests;
    ++unanswered_;
  }
  void send();

  runtime::Loop& loop_;
  const std::string name_;
  runtime::StreamHandler* session_ = nullptr;
  bool paused_ = false, going_on_ = false, closed_ = false;
  Batch making_;
  std::deque<Batch> batches_;  // the last one is being sent, the others were
  size_t sent_bytes_ = 0;      // of the last one
  size_t unanswered_ = 0;
  std::string replies_;  // the part of one that has come
  std::shared_ptr<LocalClient*> alive_ = std::make_shared<LocalClient*>(this);
};

}  // namespace quorate::redis
