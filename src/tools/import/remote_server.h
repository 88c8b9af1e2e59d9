// RemoteServer is a client connection to a Redis, a Valkey or a Quorate.
//
// It connects on first use, and resends the commands if the connection breaks, so all commands must
// be idempotent. It follows the MOVED and ASK redirections of a Redis Cluster.
//
// Errors: the first connection fails, the server is later unreachable for half a minute, or it
// refuses the credentials. Thread: that of the loop, one Worker at a time.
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
#include "quorate/psync/remote/reply_parts.h"
#include "quorate/psync/remote/server_connection.h"
#include "quorate/psync/remote/server_url.h"
#include "quorate/runtime/connector.h"
#include "quorate/runtime/error.h"

#include "tools/import/worker.h"

namespace quorate::redis {

// Commands that are sent together.
struct CommandPipeline {
  std::string text = {};
  std::vector<size_t> ends = {};  // Where each command ends in `text`.

  size_t count() const { return ends.size(); }
  void add(std::span<const std::string_view> arguments) {
    append_command(text, arguments);
    ends.push_back(text.size());
  }
  void add(std::initializer_list<std::string_view> arguments) {
    add(std::span(arguments.begin(), arguments.size()));
  }
  void add_encoded(std::string_view command) {
    text += command;
    ends.push_back(text.size());
  }
  std::string_view each(size_t i) const {
    const size_t begin = i == 0 ? 0 : ends[i - 1];
    return std::string_view(text).substr(begin, ends[i] - begin);
  }
};

struct PipelineReplies {
  // How a command has reached the node that replied. Commands with different routes may have run in
  // another order than that of the pipeline.
  struct Route {
    unsigned redirections = 0;
    const ServerUrl* node = nullptr;  // Null without redirections. The RemoteServer owns it.
    bool asking = false;              // The node does not own the slot yet.
  };

  std::string text;
  std::vector<std::string_view> each;  // Views of `text`, one for each command.
  std::vector<Route> routes;           // Empty if no command was redirected.
};

// Returns the URL of the node that `sender` calls "host:port". An unknown host is the sender's.
ServerUrl url_of_node(const ServerUrl& sender, std::string_view address);

// Whether a retry is useless, because the server would refuse the tool again.
inline bool is_lasting_refusal(const runtime::Error& error) {
  return error.code == runtime::ErrorCode::refused ||
         error.code == runtime::ErrorCode::no_permission;
}

class RemoteServer final : private ServerConnection::Owner {
 public:
  struct Options {
    uint64_t response_timeout_us = 60'000'000;  // the longest time without a byte of the replies
    unsigned attempts = 30;                     // how often commands are sent at most
    bool accepts_loading = false;  // The connection is used even while the server replies -LOADING.
    bool reconnects = true;        // Otherwise every command fails once a connection has been lost.
  };

  // `nodes` are those of its cluster, for redirections that name no host. REQUIRES: the connector
  // and the nodes outlive it.
  RemoteServer(runtime::Connector& connector, ServerUrl url, std::span<const ServerUrl> nodes = {})
      : connector_(connector), url_(std::move(url)), nodes_(nodes) {}

  void set_options(const Options& options) { options_ = options; }
  const ServerUrl& url() const { return url_; }
  uint64_t received_bytes() const { return connection_.received_bytes(); }
  // Returns the error for a refusal or a malformed reply.
  std::unexpected<runtime::Error> refusal(std::string_view command, std::string_view reply) const {
    return runtime::fail(runtime::ErrorCode::refused,
                         url_.address() + ": " + failure_of(command, reply));
  }
  // Executes the commands in database `db`, and suspends the worker until all replies have arrived.
  runtime::Result<std::unique_ptr<PipelineReplies>> execute(Worker& worker, unsigned db,
                                                            const CommandPipeline& pipeline);
  // Executes one command, and returns its reply.
  runtime::Result<std::string> call(Worker& worker, unsigned db,
                                    std::span<const std::string_view> command);
  runtime::Result<std::string> call(Worker& worker, unsigned db,
                                    std::initializer_list<std::string_view> command) {
    return call(worker, db, std::span(command.begin(), command.size()));
  }

 private:
  static constexpr uint64_t kConnectUs = 5'000'000, kRetryDelayUs = 1'000'000;

  // ServerConnection::Owner
  void on_input() override;
  void on_lost(const runtime::Error& error) override;

  runtime::Status connect(Worker& worker);
  runtime::Status exchange(Worker& worker, const CommandPipeline& pipeline);
  runtime::Result<std::unique_ptr<PipelineReplies>> execute_here(Worker& worker, unsigned db,
                                                                 const CommandPipeline& pipeline);
  runtime::Status follow_redirections(Worker& worker, unsigned db, const CommandPipeline& pipeline,
                                      PipelineReplies& result);
  RemoteServer& node_named_in(std::string_view redirection, size_t attempt);

  runtime::Connector& connector_;
  const ServerUrl url_;
  const std::span<const ServerUrl> nodes_;
  Options options_;
  Worker* worker_ = nullptr;  // The worker that waits for replies.
  size_t awaited_ = 0;        // how many replies it waits for
  ServerConnection connection_{*this, {}};
  runtime::Error loss_;   // why the connection has ended
  bool reached_ = false;  // The server has replied at least once.
  unsigned selected_ = 0;
  std::unique_ptr<PipelineReplies> replies_;
  std::map<std::string, std::unique_ptr<RemoteServer>, std::less<>> others_;  // by address
};

}  // namespace quorate::redis
