// Node::start() prepares the configuration, and opens a node. If that has to set its files aside,
// it opens a second one.
#include <utility>

#include "quorate/config/access.h"
#include "quorate/runtime/process.h"

#include "server/node_impl.h"

namespace quorate::server {
namespace {

// Data that is already there stays in use, whatever `save ""` and `appendonly no` imply.
void keep_existing_data(Node::Start& start) {
  Config& config = start.config;
  if (!config.is_persistence_implied) return;
  if (!runtime::make_posix_file_system()->exists(config.dir + "/node.identity")) return;
  config.persistence = true;
  config.is_persistence_implied = false;
  start.warnings.push_back(
      "The node keeps its data on disk despite 'save \"\"' and 'appendonly no', because '" +
      config.dir + "' has its data already. For a cache in memory, add 'persistence no'");
}

}  // namespace

runtime::Result<std::unique_ptr<Node>> Node::start(Start start) {
  // The path is made absolute, because CONFIG GET dir must not depend on the working directory.
  std::string& directory = start.config.dir;
  while (directory.starts_with("./")) directory.erase(0, 2);
  if (directory == ".") directory.clear();
  if (!directory.starts_with('/')) directory = runtime::current_directory() + "/" + directory;
  while (directory.size() > 1 && directory.ends_with('/')) directory.pop_back();
  keep_existing_data(start);
  auto fewer = limit_clients(start.config, runtime::raise_open_file_limit());
  if (fewer) start.warnings.push_back(*std::move(fewer));
  auto node = std::make_unique<NodeImpl>(std::move(start));
  runtime::Status opened = node->open();
  if (std::optional<Start> again = node->next_start()) {
    node.reset();  // This releases the lock and the files.
    node = std::make_unique<NodeImpl>(*std::move(again));
    opened = node->open();
  }
  if (!opened) return std::unexpected(opened.error());
  return node;
}

}  // namespace quorate::server
