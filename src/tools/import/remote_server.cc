#include "tools/import/remote_server.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "quorate/object/counter.h"
#include "quorate/protocol/resp/error_reply.h"
#include "quorate/protocol/resp/reply_reader.h"
#include "quorate/runtime/tls.h"

namespace quorate::redis {
namespace {

bool is_redirection(std::string_view reply) {
  return reply.starts_with("-MOVED ") || reply.starts_with("-ASK ");
}

bool has_unknown_host(std::string_view address) {
  const std::string_view host = address.substr(0, address.rfind(':'));
  return host.empty() || host == "?";
}

// Copies the replies, which may be views of other texts, into PipelineReplies::text.
void take_over_replies(PipelineReplies& result) {
  std::string text;
  for (const std::string_view reply : result.each) text += reply;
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

RemoteServer::~RemoteServer() { drop(); }

runtime::Result<std::unique_ptr<PipelineReplies>> RemoteServer::execute(
    Worker& worker, unsigned db, const CommandPipeline& pipeline) {
  auto result = execute_here(worker, db, pipeline);
  if (!result || std::ranges::none_of((*result)->each, is_redirection)) return result;
  const runtime::Status followed = follow_redirections(worker, db, pipeline, **result);
  if (!followed) return std::unexpected(followed.error());
  return result;
}

runtime::Result<std::unique_ptr<PipelineReplies>> RemoteServer::execute_here(
    Worker& worker, unsigned db, const CommandPipeline& pipeline) {
  if (reached_ && stream_ == nullptr && !options_.reconnects) {
    return runtime::fail(url_.address() + ": the connection was lost");
  }
  for (unsigned attempt_number = 1;; ++attempt_number) {
    runtime::Status status = stream_ != nullptr ? runtime::Status() : connect(worker);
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
    drop();
    if (refused_ || !reached_ || !options_.reconnects || attempt_number >= options_.attempts) {
      return runtime::fail(refused_ ? ErrorCode::refused : ErrorCode::other,
                           url_.address() + ": " + status.error().message);
    }
    worker.sleep(kRetryDelayUs);
  }
}

runtime::Status RemoteServer::connect(Worker& worker) {
  std::optional<runtime::Result<std::unique_ptr<runtime::Stream>>> made;
  const auto pending = connector_.connect_tcp(url_.host, url_.port, kConnectUs, [&](auto stream) {
    made = std::move(stream);
    worker.wake();
  });
  while (!made) worker.wait();
  if (!*made) return std::unexpected(made->error());
  stream_ = std::move(**made);
  stream_->start(*this);
  selected_ = 0;
  return log_in(worker);
}

runtime::Status RemoteServer::log_in(Worker& worker) {
  CommandPipeline pipeline;
  if (!url_.credentials.empty()) {
    std::string auth;
    append_auth(auth, url_.credentials);
    pipeline.add_encoded(auth);
  }
  pipeline.add({"PING"});
  if (auto status = exchange(worker, pipeline); !status) {
    if (reached_ || url_.tls) return status;
    return runtime::fail(status.error().message + "; if this port needs TLS, use rediss://");
  }
  reached_ = true;
  for (const std::string_view reply : replies_->each) {
    // Like redis-cli, this goes on if the server needs no password.
    if (!is_error(reply) || reply.contains("without any password configured")) continue;
    const std::string_view reason = reason_of(reply);
    if (options_.accepts_loading && reason.starts_with("LOADING")) continue;
    refused_ = !reason.starts_with("LOADING") && !reason.starts_with("BUSY");
    return runtime::fail(std::string(reason));
  }
  return {};
}

runtime::Status RemoteServer::exchange(Worker& worker, const CommandPipeline& pipeline) {
  replies_ = std::make_unique<PipelineReplies>();
  parsed_ = 0;
  missing_ = pipeline.count();
  worker_ = &worker;
  const size_t sent = stream_->try_write(pipeline.text);
  unsent_ = pipeline.text.substr(sent);
  if (!unsent_.empty()) stream_->write(unsent_);
  bool late = false;
  uint64_t bytes_before = received_bytes_;
  const uint64_t timeout_us = options_.response_timeout_us;
  const auto timer = worker.loop().start_timer(timeout_us, timeout_us, [&] {
    late = std::exchange(bytes_before, received_bytes_) == received_bytes_;
    if (late) worker.wake();
  });
  while (missing_ != 0 && stream_ != nullptr && !late) worker.wait();
  worker_ = nullptr;
  if (late) return runtime::fail("it does not respond");
  if (stream_ == nullptr) return runtime::fail(close_reason_);
  // The views are created only now, when the text can no longer be reallocated.
  std::string_view rest = replies_->text;
  for (size_t i = 0; i < pipeline.count(); ++i) {
    const size_t size = reply_bytes(rest);
    replies_->each.push_back(rest.substr(0, size));
    rest.remove_prefix(size);
  }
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
  take_over_replies(result);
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

void RemoteServer::on_read(size_t size) {
  received_bytes_ += size;
  if (replies_ == nullptr) return;
  replies_->text.append(read_.data(), size);
  if (!replies_->text.ends_with('\n')) return;  // Every reply ends with a newline.
  while (missing_ != 0) {
    const size_t reply = reply_bytes(std::string_view(replies_->text).substr(parsed_));
    if (reply == 0) return;
    parsed_ += reply;
    --missing_;
  }
  if (worker_ != nullptr) worker_->wake();
}

void RemoteServer::on_closed() {
  close_reason_ = runtime::close_reason(*stream_);
  stream_ = nullptr;
  if (worker_ != nullptr) worker_->wake();
}

// The stream is destroyed without close(), which would complete in a later turn, when this object
// may be gone.
void RemoteServer::drop() {
  unsent_.clear();
  stream_ = nullptr;
}

}  // namespace quorate::redis
