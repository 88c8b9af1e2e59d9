// The services of a shard through which its connections send their requests.
#pragma once

namespace quorate::redis {

class ClientPause;
class CompletedScripts;
class DirectRequests;
class Forwarder;

struct RoutingServices {
  ClientPause& pause;
  CompletedScripts& completed_scripts;
  DirectRequests& direct_requests;
  Forwarder& forwarder;
};

}  // namespace quorate::redis
