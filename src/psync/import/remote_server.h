// RemoteServer: a connection to a Redis, a Valkey or a Quorate, as one of its clients.
//
// It connects when there is something to ask, and asks again after the connection has broken: so
// only commands may be asked that can be repeated. It follows the MOVED and ASK redirections
// of a Redis Cluster. Errors: the server cannot be reached at first, or for half a minute later, or
// does not let this client in. Thread: that of the loop, one Work at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "quorate/protocol/resp/command_text.h"
#include "quorate/psync/import/server_url.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/error.h"
#include "quorate/runtime/stream.h"

#include "psync/import/work.h"

namespace quorate::redis {

// Commands that are sent together.
struct Questions {
  std::string text = {};
  std::vector<size_t> ends = {};  // of each in `text`

  size_t count() const { return ends.size(); }
  void add(std::span<const std::string_view> words) {
    append_command(text, words);
    ends.push_back(text.size());
  }
  void add(std::initializer_list<std::string_view> words) {
    add(std::span(words.begin(), words.size()));
  }
  std::string_view each(size_t i) const {
    const size_t begin = i == 0 ? 0 : ends[i - 1];
    return std::string_view(text).substr(begin, ends[i] - begin);
  }
};

struct Answers {
  std::string text;
  std::vector<std::string_view> each;  // of `text`
};

// Says why `reply` is not what `command` should have answered.
std::string failure_of(std::string_view command, std::string_view reply);

// The node that `sender` calls "host:port". If the host is unknown it is that of the sender.
ServerUrl url_of_node(const ServerUrl& sender, std::string_view address);

class RemoteServer final : private runtime::StreamHandler {
 public:
  // `nodes` are those of its cluster, for redirections that name no host. REQUIRES: the connector
  // and the nodes outlive it.
  RemoteServer(runtime::Connector& connector, ServerUrl url, std::span<const ServerUrl> nodes = {})
      : connector_(connector), url_(std::move(url)), nodes_(nodes) {}
  ~RemoteServer() override;
  RemoteServer(const RemoteServer&) = delete;
  RemoteServer& operator=(const RemoteServer&) = delete;

  const ServerUrl& url() const { return url_; }
  uint64_t received_bytes() const { return received_bytes_; }
  // The error for a reply that is of no use.
  std::unexpected<runtime::Error> refusal(std::string_view command, std::string_view reply) const {
    return runtime::fail(url_.address() + ": " + failure_of(command, reply));
  }
  // `db`: where the commands are executed.
  runtime::Result<std::unique_ptr<Answers>> ask(Work& work, unsigned db,
                                                const Questions& questions);
  runtime::Result<std::unique_ptr<Answers>> ask(Work& work, unsigned db,
                                                std::initializer_list<std::string_view> command) {
    Questions questions;
    questions.add(command);
    return ask(work, db, questions);
  }

 private:
  static constexpr uint64_t kConnectUs = 5'000'000, kResponseTimeoutUs = 60'000'000,
                            kAgainUs = 1'000'000;
  static constexpr unsigned kTries = 30;
  static constexpr size_t kReadBytes = size_t{64} << 10;

  // StreamHandler
  std::span<char> read_buffer() override { return read_; }
  void on_read(size_t size) override;
  void on_drained() override { unsent_.clear(); }
  void on_closed() override;

  runtime::Status connect(Work& work);
  runtime::Status greet(Work& work);
  runtime::Status exchange(Work& work, const Questions& questions);
  runtime::Result<std::unique_ptr<Answers>> ask_here(Work& work, unsigned db,
                                                     const Questions& questions);
  runtime::Status follow_redirections(Work& work, unsigned db, const Questions& questions,
                                      Answers& answers);
  RemoteServer& node_named_in(std::string_view redirection, size_t attempt);
  void drop();

  runtime::Connector& connector_;
  const ServerUrl url_;
  const std::span<const ServerUrl> nodes_;
  Work* work_ = nullptr;  // that waits for replies
  std::unique_ptr<runtime::Stream> stream_;
  std::string close_reason_;
  bool reached_ = false;  // It has answered once.
  bool refused_ = false;  // by the server: to ask again is of no use
  unsigned selected_ = 0;
  std::string unsent_;
  std::unique_ptr<Answers> replies_;
  size_t parsed_ = 0, missing_ = 0;
  uint64_t received_bytes_ = 0;
  std::map<std::string, std::unique_ptr<RemoteServer>, std::less<>> others_;  // by address
  std::vector<char> read_ = std::vector<char>(kReadBytes);  // The stack of a work is small.
};

}  // namespace quorate::redis
