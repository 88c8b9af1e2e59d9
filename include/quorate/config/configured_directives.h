// ConfiguredDirectives decides when a node's configuration replaces a value that CONFIG SET has
// stored in its cluster (docs/reference/one-server.md). That is the case if the node starts with
// another value than at its previous start, so that the later of a file and a command wins.
//
// Each node has a record in the cluster settings. Its first line describes the configuration with
// which the node has started, and a second line the one that CONFIG REWRITE has last written. A
// line has a word `name=digest` for each cluster-wide directive that is not at its default. The
// record is no file, so that an old copy of the node's directory does not look like an edit.
//
// A node without persistence has a new identity at each start, and so no record. Its value counts
// as edited if the records of all other nodes lack it.
//
// Thread: the control thread.
#pragma once

#include <string>
#include <vector>

#include "quorate/cluster/member_list.h"
#include "quorate/cluster/shared_texts.h"
#include "quorate/config/config.h"

namespace quorate::server {

class ConfiguredDirectives {
 public:
  // Notes that the node starts with this configuration.
  void start(const object::NodeId& self, const Config& config);
  // Notes that CONFIG REWRITE has written this configuration.
  void note_rewrite(const Config& config);

  // Returns the configured values that replace values of the cluster, as texts of
  // TextKind::directive.
  cluster::SharedTexts edits(const cluster::MemberList& members) const;
  // Returns the node's record if `members` has another one. Once it is stored, there are no edits.
  std::vector<cluster::Setting> record(const cluster::MemberList& members) const;

  // Copies the node's record, if it has one.
  static void copy_record(const object::NodeId& node, const cluster::MemberList& from,
                          cluster::MemberList& to);

 private:
  std::vector<std::string> known_lines(const cluster::MemberList& members) const;

  Config configured_;
  std::string record_name_;
  std::string started_line_, rewritten_line_;
};

}  // namespace quorate::server
