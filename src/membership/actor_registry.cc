#include "quorate/membership/actor_registry.h"

#include <utility>

namespace quorate::server {

ShardActors::ShardActors(ActorRegistry& registry, runtime::Executor& shard)
    : registry_(registry), shard_(shard), table_(registry.identity_.actors) {
  registry.copies_.push_back(this);
}

void ShardActors::intern(std::vector<object::Actor> actors, Done done) {
  std::vector<object::ActorId> handles;
  for (const object::Actor& actor : actors) {
    const auto known = table_.find(actor);
    if (!known) return registry_.intern(std::move(actors), *this, std::move(done));
    handles.push_back(*known);
  }
  done(std::move(handles));
}

void ActorRegistry::intern(std::vector<object::Actor> actors, ShardActors& requester,
                           coordinator::ActorDirectory::Done done) {
  control_.post([this, actors = std::move(actors), &requester, done = std::move(done)]() mutable {
    std::vector<object::ActorId> handles;
    handles.reserve(actors.size());
    for (const object::Actor& actor : actors) handles.push_back(identity_.actors.intern(actor));
    jobs_.when_idle(
        [this, handles = std::move(handles), &requester, done = std::move(done)]() mutable {
          auto respond = [&requester, handles = std::move(handles),
                          done = std::move(done)](const runtime::Status& saved) mutable {
            Handles result = std::move(handles);
            if (!saved) result = std::unexpected(saved.error());
            requester.shard_.post([result = std::move(result), done = std::move(done)]() mutable {
              done(std::move(result));
            });
          };
          if (identity_.actors.size() == saved_) return respond({});
          write(std::move(respond));
        });
  });
}

void ActorRegistry::expect(const cluster::ClusterView& view) {
  for (const auto& member : view.members()) identity_.actors.intern({member.id, member.epoch});
  jobs_.when_idle([this] {
    if (identity_.actors.size() != saved_) write([](const runtime::Status&) {});
  });
}

runtime::Status ActorRegistry::save_now() {
  jobs_.wait();
  return cluster::save_identity(files_, path_, identity_);
}

void ActorRegistry::write(runtime::DiskJobs::Done done) {
  jobs_.run([&files = files_, path = path_,
             identity = identity_] { return cluster::save_identity(files, path, identity); },
            [this, size = identity_.actors.size(), done = std::move(done)](auto saved) mutable {
              if (saved) publish(size);
              done(std::move(saved));
            });
}

// Sends the newly saved actors to the copies of all shards.
void ActorRegistry::publish(size_t saved) {
  std::vector<object::Actor> fresh;
  for (; saved_ < saved; ++saved_) {
    fresh.push_back(*identity_.actors.actor(static_cast<object::ActorId>(saved_)));
  }
  if (fresh.empty()) return;
  for (ShardActors* const copy : copies_) {
    copy->shard_.post([copy, fresh] {
      for (const object::Actor& actor : fresh) copy->table_.intern(actor);
    });
  }
}

}  // namespace quorate::server
