// MasterConnection is the replication connection to one master. It downloads the master's RDB file
// or resumes its stream, passes the stream to a SourceStreams::Master, and acknowledges offsets.
//
// It reconnects by itself. While it is attached to a stream, it asks for the bytes after those that
// the stream has received. Otherwise it asks for a full resynchronisation, and buffers the bytes
// after the RDB file until it is attached. Thread: that of shard 0.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "quorate/psync/remote/server_connection.h"
#include "quorate/psync/replica/master_link.h"
#include "quorate/psync/replica/master_protocol.h"
#include "quorate/runtime/assert.h"

#include "psync/replica/rdb_download.h"
#include "psync/replica/source_streams.h"

namespace quorate::redis {

class MasterConnection final : private ServerConnection::Owner, private MasterProtocol::Listener {
 public:
  // The owner may close() the connection in any of these calls, but must destroy it later.
  class Owner {
   public:
    virtual ~Owner() = default;
    // The master is a node of a Redis Cluster. PSYNC has not been sent yet.
    virtual void on_cluster_node() = 0;
    // The master sends an RDB file. If the connection is attached, the owner must detach or close.
    virtual void on_full_resync(MasterConnection& connection) = 0;
    virtual void on_downloaded(MasterConnection& connection) = 0;
    // The connection has received bytes, or is_linked() has changed.
    virtual void on_progress() = 0;
    // The connection has failed, and will be retried.
    virtual void on_broken(const MasterConnection& connection, const std::string& reason) = 0;
    // What the master has sent cannot be used.
    virtual void on_unusable(const std::string& reason) = 0;
    virtual bool may_acknowledge() const = 0;
  };
  struct Stats {
    uint64_t rdb_bytes = 0, rdb_bytes_all = 0;  // received, and announced; 0 if that is unknown
    uint64_t last_read_ms = 0;
  };

  // It connects in a later turn. `file` is the name for the RDB file in the data directory.
  // REQUIRES: `parts`, `settings` and `owner` outlive this object.
  MasterConnection(const MasterLink::Parts& parts, const MasterLinkSettings& settings, Owner& owner,
                   MasterAddress address, std::string file);

  const MasterAddress& address() const { return address_; }
  const std::string& file() const { return file_; }
  const Stats& stats() const { return stats_; }
  // Whether the master has accepted PSYNC on the current connection.
  bool is_linked() const { return linked_; }
  bool is_downloaded() const { return downloaded_; }
  // REQUIRES: is_downloaded().
  bool rdb_has_keys() const {
    QUORATE_ASSERT(is_downloaded());
    return rdb_has_keys_;
  }
  // Returns the download, which removes the file when it is destroyed. REQUIRES: is_downloaded().
  std::unique_ptr<RdbDownload> take_download() {
    QUORATE_ASSERT(is_downloaded());
    return std::move(download_);
  }
  // Where the stream begins after the RDB file. Its ID is empty until that file begins.
  const StreamPosition& rdb_position() const { return rdb_position_; }

  // REQUIRES: is_downloaded(), or it has not connected yet. `master` is one of `streams`, and
  // exists until detach() or close().
  void attach(SourceStreams& streams, SourceStreams::Master& master);
  void detach() { master_ = nullptr; }
  SourceStreams::Master* master() const { return master_; }  // null unless it is attached
  // Continues the stream at another node, after a failover. REQUIRES: it is attached.
  void move_to(const MasterAddress& address);
  // Must be called when more of the stream has been applied.
  void on_applied();
  void acknowledge();
  // Ends the connection and all calls of the owner.
  void close();

 private:
  // ServerConnection::Owner
  void on_connected() override;
  void on_input() override;
  void on_lost(const runtime::Error& error) override { retry(error.message); }

  // MasterProtocol::Listener
  void on_cluster_node() override { owner_.on_cluster_node(); }
  void on_rdb_begin(const StreamPosition& position, std::optional<uint64_t> bytes) override;
  void on_rdb_bytes(std::string_view rdb) override;
  void on_rdb_end() override;
  void on_partial_resync(const std::string& replication_id) override;
  void on_stream_bytes(std::string_view bytes) override;

  runtime::Loop& loop() const;
  void connect_after(uint64_t delay_us);
  void connect();
  void on_stored(const runtime::Result<RdbDownload::Summary>& summary);
  void tick();
  void pace_reading();
  void disconnect();
  void retry(const std::string& reason);

  const MasterLink::Parts& parts_;
  const MasterLinkSettings& settings_;
  Owner& owner_;
  MasterAddress address_;
  const std::string file_;
  Stats stats_;
  SourceStreams* streams_ = nullptr;
  SourceStreams::Master* master_ = nullptr;

  std::unique_ptr<RdbDownload> download_;
  StreamPosition rdb_position_;
  bool rdb_received_ = false;  // until the connection is attached
  bool downloaded_ = false, rdb_has_keys_ = false;
  std::string buffered_;  // The stream after the RDB file, until the connection is attached.

  ServerConnection connection_{*this, {}};
  std::unique_ptr<MasterProtocol> protocol_;  // null unless it is connected
  ServerKind master_kind_ = ServerKind::redis;
  bool linked_ = false;
  uint64_t acknowledged_ = 0;
  std::unique_ptr<runtime::Timer> ticks_, ack_timer_, retry_;
};

}  // namespace quorate::redis
