#include "tools/import/remote_server.h"

#include <algorithm>
#include <utility>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"

namespace quorate::redis {
namespace {

bool is_redirection(std::string_view reply) {
  return reply.starts_with("-MOVED ") || reply.starts_with("-ASK ");
}

bool has_unknown_host(std::string_view address) {
  const std::string_view host = address.substr(0, address.rfind(':'));
  return host.empty() || host == "?";
}

// Makes the replies views of `text`, which begins with their concatenation.
void set_text_of_replies(PipelineReplies& result, std::string text) {
  result.text = std::move(text);
  std::string_view rest = result.text;
  for (std::string_view& reply : result.each) {
    reply = rest.substr(0, reply.size());
    rest.remove_prefix(reply.size());
  }
}

}  // namespace

ServerUrl url_of_node(const ServerUrl& sender, std::string_view address) {
  const size_t colon = address.rfind(':');
  ServerUrl url = sender;
  if (!has_unknown_host(address)) url.host = address.substr(0, colon);
  url.port = static_cast<uint16_t>(object::parse_integer(address.substr(colon + 1)).value_or(0));
  return url;
}

runtime::Result<std::unique_ptr<PipelineReplies>> RemoteServer::execute(
    Worker& worker, unsigned db, const CommandPipeline& pipeline) {
  auto result = execute_here(worker, db, pipeline);
  if (!result || std::ranges::none_of((*result)->each, is_redirection)) return result;
  const runtime::Status followed = follow_redirections(worker, db, pipeline, **result);
  if (!followed) return std::unexpected(followed.error());
  return result;
}

runtime::Result<std::string> RemoteServer::call(Worker& worker, unsigned db,
                                                std::span<const std::string_view> command) {
  CommandPipeline pipeline;
  pipeline.add(command);
  const auto replies = execute(worker, db, pipeline);
  if (!replies) return std::unexpected(replies.error());
  return std::move((*replies)->text);
}

runtime::Result<std::unique_ptr<PipelineReplies>> RemoteServer::execute_here(
    Worker& worker, unsigned db, const CommandPipeline& pipeline) {
  if (reached_ && !connection_.is_open() && !options_.reconnects) {
    return runtime::fail(url_.address() + ": the connection was lost");
  }
  for (unsigned attempt_number = 1;; ++attempt_number) {
    runtime::Status status = connection_.is_open() ? runtime::Status() : connect(worker);
    if (status && selected_ != db) {
      CommandPipeline select;
      select.add({"SELECT", std::to_string(db)});
      status = exchange(worker, select);
      if (status && is_error(replies_->text)) {
        return refusal("SELECT " + std::to_string(db), replies_->text);
      }
      if (status) selected_ = db;
    }
    if (status) status = exchange(worker, pipeline);
    if (status) return std::move(replies_);
    connection_.close();
    const runtime::Error& error = status.error();
    if (is_lasting_refusal(error) || !reached_ || !options_.reconnects ||
        attempt_number >= options_.attempts) {
      return runtime::fail(error.code, url_.address() + ": " + error.message);
    }
    worker.sleep(kRetryDelayUs);
  }
}

runtime::Status RemoteServer::connect(Worker& worker) {
  connection_.open(worker.loop(), connector_, url_.host, url_.port, kConnectUs);
  selected_ = 0;
  CommandPipeline pipeline;
  if (!url_.credentials.empty()) {
    std::string auth;
    append_auth(auth, url_.credentials);
    pipeline.add_encoded(auth);
  }
  pipeline.add({"PING"});
  if (auto status = exchange(worker, pipeline); !status) {
    if (reached_ || url_.tls || !connection_.has_connected()) return status;
    return runtime::fail(status.error().message + "; if this port needs TLS, use rediss://");
  }
  reached_ = true;
  for (const std::string_view reply : replies_->each) {
    // Like redis-cli, this goes on if the server needs no password.
    if (!is_error(reply) || reply.contains("without any password configured")) continue;
    const ErrorCode code = code_in_reply(reply);
    if (options_.accepts_loading && code == ErrorCode::loading) continue;
    const bool keeps_code =
        code == ErrorCode::loading || code == ErrorCode::busy || code == ErrorCode::no_permission;
    return runtime::fail(keeps_code ? code : ErrorCode::refused, std::string(reason_of(reply)));
  }
  return {};
}

runtime::Status RemoteServer::exchange(Worker& worker, const CommandPipeline& pipeline) {
  worker_ = &worker;
  awaited_ = pipeline.count();
  connection_.send(pipeline.text);
  connection_.set_timeout(options_.response_timeout_us);
  while (connection_.is_open() && connection_.count_replies(awaited_) < awaited_) worker.wait();
  connection_.set_timeout(0);
  worker_ = nullptr;
  if (!connection_.is_open()) return std::unexpected(loss_);
  replies_ = std::make_unique<PipelineReplies>();
  for (size_t i = 0; i < awaited_; ++i) replies_->each.push_back(connection_.reply(i));
  set_text_of_replies(*replies_, connection_.take_input());
  return {};
}

// A request that is still redirected after the last attempt keeps the redirection as its reply.
runtime::Status RemoteServer::follow_redirections(Worker& worker, unsigned db,
                                                  const CommandPipeline& pipeline,
                                                  PipelineReplies& result) {
  const size_t attempts = 5 + 2 * nodes_.size();
  std::vector<std::unique_ptr<PipelineReplies>> kept;
  std::vector<PipelineReplies::Route>& routes = result.routes;
  routes.resize(pipeline.count());
  for (size_t attempt = 0; attempt < attempts; ++attempt) {
    std::map<RemoteServer*, std::vector<size_t>> redirected;
    for (size_t i = 0; i < pipeline.count(); ++i) {
      if (!is_redirection(result.each[i])) continue;
      RemoteServer& node = node_named_in(result.each[i], attempt);
      routes[i] = {routes[i].redirections + 1, &node.url_,
                   routes[i].asking || result.each[i].starts_with("-ASK ")};
      redirected[&node].push_back(i);
    }
    if (redirected.empty()) break;
    for (const auto& [node, places] : redirected) {
      CommandPipeline again;
      for (const size_t i : places) {
        if (routes[i].asking) again.add({"ASKING"});
        again.add_encoded(pipeline.each(i));
      }
      auto replies = node->execute_here(worker, db, again);
      if (!replies) return std::unexpected(replies.error());
      size_t next = 0;
      for (const size_t i : places) {
        if (routes[i].asking) ++next;
        result.each[i] = (*replies)->each[next++];
      }
      kept.push_back(*std::move(replies));
    }
  }
  std::string text;
  for (const std::string_view reply : result.each) text += reply;
  set_text_of_replies(result, std::move(text));
  return {};
}

// If the redirection names no host, each attempt takes another of the nodes with its port.
RemoteServer& RemoteServer::node_named_in(std::string_view redirection, size_t attempt) {
  const std::string_view reason = reason_of(redirection);
  const std::string_view address = reason.substr(reason.rfind(' ') + 1);
  ServerUrl url = url_of_node(url_, address);
  if (has_unknown_host(address)) {
    std::vector<const ServerUrl*> candidates;
    for (const ServerUrl& node : nodes_) {
      if (node.port == url.port) candidates.push_back(&node);
    }
    if (!candidates.empty()) url = *candidates[attempt % candidates.size()];
  }
  std::unique_ptr<RemoteServer>& node = others_[url.address()];
  if (node == nullptr) node = std::make_unique<RemoteServer>(connector_, url);
  node->options_ = options_;
  return *node;
}

void RemoteServer::on_input() {
  if (worker_ == nullptr) return connection_.consume(connection_.input().size());
  if (!connection_.input().ends_with('\n')) return;  // Every reply ends with a newline.
  if (connection_.count_replies(awaited_) == awaited_) worker_->wake();
}

void RemoteServer::on_lost(const runtime::Error& error) {
  loss_ = error;
  if (worker_ != nullptr) worker_->wake();
}

}  // namespace quorate::redis
