#include "quorate/http/http_site.h"

#include <algorithm>
#include <fmt/format.h>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "quorate/acl/access_control.h"
#include "quorate/acl/acl_users.h"
#include "quorate/commands/admin/info.h"
#include "quorate/commands/admin/readiness.h"
#include "quorate/dispatch/routing/command_runner.h"
#include "quorate/engine/shard_engine.h"
#include "quorate/object/counter.h"
#include "quorate/protocol/resp/reply_reader.h"

#include "http/http_exchange.h"
#include "http/metric_histograms.h"
#include "http/metrics.h"
#include "http/page_files.h"
#include "http/reply_json.h"

namespace quorate::redis {
namespace {

constexpr size_t kExchangesMax = 128;
constexpr std::string_view kJsonType = "application/json";

// A path that runs a command and responds with its reply as JSON. The user must be allowed to run
// that command, or INFO if the reply has only what INFO says on the members.
struct CommandPath {
  std::string_view path, command;
  std::string_view parameter = {};  // the one that is appended to the command, if any
  bool needs_only_info = false;
};
constexpr CommandPath kCommandPaths[] = {
    {"/api/clients", "client list"},           {"/api/events", "dyn.events", "count"},
    {"/api/hotkeys", "hotkeys get"},           {"/api/largest", "dyn.largest"},
    {"/api/members", "dyn.members"},           {"/api/prefixes", "dyn.prefixes", "prefix"},
    {"/api/progress", "dyn.progress"},         {"/api/ring", "dyn.ring"},
    {"/api/slowlog", "slowlog get 128"},       {"/api/why", "dyn.why", "key"},
    {"/api/status", "dyn.status 0", {}, true}, {"/api/watch", "dyn.status 2000", {}, true},
};
constexpr std::string_view kInfoCall[] = {"info"};

std::string_view content_type(std::string_view name) {
  if (name.ends_with(".html")) return "text/html; charset=utf-8";
  return name.ends_with(".css") ? "text/css; charset=utf-8" : "text/javascript; charset=utf-8";
}

// Returns -1 if the parameter is no number.
int64_t number_in_query(const HttpRequest& request, const std::string& name, int64_t if_absent) {
  const auto at = request.query.find(name);
  return at == request.query.end() ? if_absent : object::parse_integer(at->second).value_or(-1);
}

// Under any other host name, another website could read the page through a visitor's browser (DNS
// rebinding).
bool is_address_or_localhost(std::string_view host) {
  const bool is_address =
      host.starts_with('[') || host.find_first_not_of("0123456789.") == std::string_view::npos;
  return is_address || same_name(host, "localhost");
}

// Owns the connections and responds to the health checks. Other requests go to serve().
class HealthSite : public HttpSite {
 public:
  HealthSite(runtime::Loop& loop, std::function<bool()> is_ready)
      : loop_(loop), is_ready_(std::move(is_ready)) {}

  void accept(std::unique_ptr<runtime::Stream> stream, Guards guards) final;

 protected:
  const runtime::Stream& stream_of(uint64_t id) const { return exchanges_.at(id).stream(); }
  void respond(uint64_t id, const HttpResponse& response);

 private:
  virtual void serve(uint64_t id, const HttpRequest& /*request*/, Guards /*guards*/) {
    respond(id, {404, "There is /healthz and /readyz.\n"});
  }

  runtime::Loop& loop_;
  const std::function<bool()> is_ready_;
  std::map<uint64_t, HttpExchange> exchanges_;  // Ids increase, so the oldest is first.
  uint64_t accepted_ = 0;
};

// At the connection limit the oldest connection is closed, so that idle connections cannot lock out
// health checks.
void HealthSite::accept(std::unique_ptr<runtime::Stream> stream, Guards guards) {
  if (exchanges_.size() >= kExchangesMax) {
    std::next(exchanges_.rbegin(), kExchangesMax - 1)->second.close();
  }
  const uint64_t id = ++accepted_;
  const auto on_request = [this, id, guards](const HttpRequest& request) {
    if (request.path != "/healthz" && request.path != "/readyz") return serve(id, request, guards);
    const bool ok = request.path == "/healthz" || is_ready_();
    respond(id, ok ? HttpResponse{200, "yes\n"} : HttpResponse{503, "no\n"});
  };
  HttpExchange::Handler handler{on_request, [this, id] { exchanges_.erase(id); }};
  exchanges_.try_emplace(id, loop_, std::move(stream), std::move(handler));
}

void HealthSite::respond(uint64_t id, const HttpResponse& response) {
  const auto at = exchanges_.find(id);
  if (at != exchanges_.end()) at->second.respond(response);
}

class Site final : public HealthSite {
 public:
  explicit Site(ShardEngine& engine)
      : HealthSite(engine.loop(), [&engine] { return readiness_of(engine) == kReady; }),
        engine_(engine) {}

 private:
  using User = std::shared_ptr<const AclUser>;
  // The state that must stay alive until a command has replied.
  struct Call {
    std::string argument;
    std::vector<std::string_view> args;
    ClientState client;
    OutputBuffer reply;
  };

  void serve(uint64_t id, const HttpRequest& request, Guards guards) override;
  std::expected<User, HttpResponse> authenticate(const runtime::Stream& stream,
                                                 const HttpRequest& request, Guards guards);
  bool may_run(uint64_t id, const AclUser& user, Args args, uint16_t shown_db = 0);
  void serve_metrics(uint64_t id);
  void serve_history(uint64_t id, const HttpRequest& request);
  void serve_command(uint64_t id, const HttpRequest& request, const CommandPath& path,
                     const AclUser& user);
  void run(uint64_t id, const std::shared_ptr<Call>& call);

  ShardEngine& engine_;
};

void Site::serve(uint64_t id, const HttpRequest& request, Guards guards) {
  const std::string_view path = request.path;
  const auto user = authenticate(stream_of(id), request, guards);
  if (!user) return respond(id, user.error());
  if (path == "/metrics" || path == "/api/history") {
    if (!may_run(id, **user, kInfoCall)) return;
    if (path == "/metrics") return serve_metrics(id);
    return serve_history(id, request);
  }
  const auto* const command = std::ranges::find(kCommandPaths, path, &CommandPath::path);
  if (command != std::end(kCommandPaths)) return serve_command(id, request, *command, **user);
  const std::string_view name =
      path == "/" ? "index.html" : path.substr(path.starts_with('/') ? 1 : 0);
  const std::string_view file = page_file(name);
  if (file.empty()) return respond(id, {404, "There is /, /metrics, /healthz and /readyz.\n"});
  respond(id, {200, std::string(file), content_type(name)});
}

std::expected<Site::User, HttpResponse> Site::authenticate(const runtime::Stream& stream,
                                                           const HttpRequest& request,
                                                           Guards guards) {
  const auto refuse = [](unsigned status, std::string why) {
    return std::unexpected(HttpResponse{status, std::move(why)});
  };
  if (guards.needs_tls && !stream.is_encrypted()) {
    return refuse(403, "This node has TLS: use https:// at this port.\n");
  }
  const User& default_user = engine_.users().default_user();
  const bool is_open = default_user->needs_no_password();
  if (is_open && guards.protected_mode && !guards.is_local) {
    return refuse(403, "Protected mode: without a password only this machine is served.\n");
  }
  if (is_open && request.path != "/metrics" && !is_address_or_localhost(request.host)) {
    return refuse(403,
                  "Without a password the page is served only under localhost or an IP address.\n");
  }
  if (!request.credentials) {
    if (is_open && default_user->enabled()) return default_user;
    return refuse(401, "A password is needed.\n");
  }
  const auto& [name, password] = *request.credentials;
  User user = name.empty() ? default_user : engine_.users().find(name);
  if (user != nullptr && user->accepts(password)) return user;
  engine_.access().report({.reason = "auth",
                           .context = "toplevel",
                           .object = "HTTP",
                           .user = name.empty() ? default_user->name() : name,
                           .client = "addr=" + stream.peer_address()});
  return refuse(401, "The user or the password is wrong.\n");
}

// Checks the user's permission, and responds with 403 if it is missing. A command that
// rename-command has hidden is refused too.
bool Site::may_run(uint64_t id, const AclUser& user, Args args, uint16_t shown_db) {
  std::string_view name = args[0];
  const CommandSpec* const spec = engine_.commands().find_for_client(args, name);
  if (spec != nullptr && !user.denial(*spec, args, database_for_acl(engine_, shown_db)))
    return true;
  const CommandSpec& wanted = *engine_.commands().find(args);
  respond(id, {403, "This user may not run '" + std::string(wanted.full_name) + "'.\n"});
  return false;
}

void Site::serve_metrics(uint64_t id) {
  gather_node_stats(engine_, KeysOf::cluster, [this, id](const NodeStats& stats) {
    respond(id, {200, metrics_text(all_info_fields(stats)) + histograms_text(stats),
                 "text/plain; version=0.0.4"});
  });
}

void Site::serve_history(uint64_t id, const HttpRequest& request) {
  const auto span_s = static_cast<uint64_t>(number_in_query(request, "span", 10));
  const auto since_s = static_cast<uint64_t>(number_in_query(request, "since", 0));
  engine_.control().executor().post([this, id, span_s, since_s] {
    std::string json = json_of_samples(engine_.control().samples().since(span_s, since_s));
    engine_.loop().post(
        [this, id, json = std::move(json)] { respond(id, {200, json, kJsonType}); });
  });
}

void Site::serve_command(uint64_t id, const HttpRequest& request, const CommandPath& path,
                         const AclUser& user) {
  const auto call = std::make_shared<Call>();
  call->args = rules_in(path.command);
  call->client.protocol = 3;
  call->client.local_address = stream_of(id).local_address();
  call->client.restricted_as = user.may_do_all() ? 0 : user.number();
  if (!path.parameter.empty()) {
    const auto given = request.query.find(std::string(path.parameter));
    const int64_t shown = number_in_query(request, "db", 0);
    if (given == request.query.end() || shown < 0 || shown >= engine_.settings().databases) {
      return respond(id, {400, fmt::format("Give ?{}=…, and perhaps &db=0\n", path.parameter)});
    }
    call->argument = given->second;
    call->args.emplace_back(call->argument);
    call->client.db = engine_.databases().stored(static_cast<uint16_t>(shown));
  }
  const Args checked = path.needs_only_info ? Args(kInfoCall) : Args(call->args);
  if (may_run(id, user, checked, engine_.databases().shown(call->client.db))) run(id, call);
}

void Site::run(uint64_t id, const std::shared_ptr<Call>& call) {
  Request request;
  request.spec = engine_.commands().find(call->args);
  request.args = call->args;
  request.db = call->client.db;
  request.protocol = call->client.protocol;
  request.restricted_as = call->client.restricted_as;
  if (engine_.availability().loading() && !request.spec->has(command_flag::kLoading)) {
    return respond(id, {503, "The node is loading its keys.\n"});
  }
  const auto respond_with_reply = [this, id, call] {
    const std::string_view reply = call->reply.view();
    respond(id, is_error(reply) ? HttpResponse{503, std::string(reason_of(reply)) + "\n"}
                                : HttpResponse{200, json_of_reply(reply), kJsonType});
  };
  bool deferred = false;
  engine_.runner().run(request, call->reply, &call->client, [&] {
    deferred = true;
    return Finish([call, respond_with_reply](const std::function<void(ReplyWriter&)>& write) {
      ReplyWriter writer(call->reply, call->client.protocol);
      write(writer);
      respond_with_reply();
    });
  });
  if (!deferred) respond_with_reply();
}

}  // namespace

std::unique_ptr<HttpSite> HttpSite::make(ShardEngine& engine) {
  return std::make_unique<Site>(engine);
}

std::unique_ptr<HttpSite> HttpSite::make_health_checks(runtime::Loop& loop,
                                                       std::function<bool()> is_ready) {
  return std::make_unique<HealthSite>(loop, std::move(is_ready));
}

}  // namespace quorate::redis
