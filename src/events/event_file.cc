#include "quorate/events/event_file.h"

#include <tuple>
#include <utility>

namespace quorate::server {
namespace {

constexpr size_t kAppendedEventBytesMax = size_t{1} << 20;

runtime::Status append_to_file(runtime::FileSystem& files, const std::string& path,
                               std::string_view bytes) {
  const auto file = files.open(path, runtime::OpenMode::create);
  const auto size = file ? (*file)->size() : std::unexpected(file.error());
  if (!size) return std::unexpected(size.error());
  return (*file)->write_at(*size, bytes);
}

}  // namespace

EventFile::EventFile(runtime::Executor& here, runtime::Executor& disk, runtime::FileSystem& files,
                     std::string path, EventLog& log)
    : files_(files), path_(std::move(path)), log_(log), jobs_(here, disk) {
  const std::string bytes = runtime::read_file(files_, path_).value_or("");
  std::string_view rest = bytes;
  log.merge(decode_events(rest));
  appended_bytes_ = bytes.size();
  must_replace_ = !rest.empty();
}

void EventFile::add(std::span<const runtime::Event> events) {
  const std::string bytes = encode_events(events);
  appended_bytes_ += bytes.size();
  must_replace_ = must_replace_ || appended_bytes_ > kAppendedEventBytesMax;
  if (unwritten_.empty() || !must_replace_) unwritten_ += bytes;
  write();
}

runtime::DiskJobs::Job EventFile::next_job() {
  std::string bytes = std::exchange(unwritten_, {});
  const bool replaces = std::exchange(must_replace_, false);
  if (replaces) {
    bytes = encode_events(log_.newest());
    appended_bytes_ = 0;
  }
  return [&files = files_, path = path_, bytes = std::move(bytes), replaces] {
    return replaces ? runtime::replace_file(files, path, bytes)
                    : append_to_file(files, path, bytes);
  };
}

void EventFile::write() {
  if (jobs_.busy() || unwritten_.empty()) return;
  jobs_.run(next_job(), [this](const runtime::Status& written) {
    must_replace_ = must_replace_ || !written;
    write();
  });
}

void EventFile::close(std::span<const runtime::Event> events) {
  unwritten_ += encode_events(events);
  jobs_.wait();
  if (!unwritten_.empty()) std::ignore = next_job()();
}

}  // namespace quorate::server
