#include "quorate/server/log.h"

#include <fstream>
#include <mutex>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <utility>

#include "quorate/runtime/log.h"

namespace quorate::server {
namespace {

class RedisLevelSign final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& message, const std::tm& /*time*/,
              spdlog::memory_buf_t& out) override {
    switch (message.level) {
      case spdlog::level::trace:
        return out.push_back('.');
      case spdlog::level::debug:
        return out.push_back('-');
      case spdlog::level::info:
        return out.push_back('*');
      default:
        return out.push_back('#');
    }
  }
  std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<RedisLevelSign>();
  }
};

// Reopens the file for each line, as Redis does, so that log rotation needs no signal.
class FileSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  explicit FileSink(std::string file) : file_(std::move(file)) {}

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t line;
    formatter_->format(message, line);
    std::ofstream(file_, std::ios::app)
        .write(line.data(), static_cast<std::streamsize>(line.size()));
  }
  void flush_() override {}

  const std::string file_;
};

spdlog::level::level_enum level_of(LogLevel level) {
  switch (level) {
    case LogLevel::debug:
      return spdlog::level::trace;
    case LogLevel::verbose:
      return spdlog::level::debug;
    case LogLevel::notice:
      return spdlog::level::info;
    case LogLevel::warning:
      return spdlog::level::warn;
    case LogLevel::nothing:
      break;
  }
  return spdlog::level::off;
}

}  // namespace

void set_log_level(LogLevel level) { spdlog::set_level(level_of(level)); }

runtime::Status set_up_log(const std::string& file, LogLevel level) {
  if (!file.empty() && !std::ofstream(file, std::ios::app)) {
    return runtime::fail("Can't open the log file '" + file + "'");
  }
  auto logger = file.empty()
                    ? std::make_shared<spdlog::logger>(
                          "quorate", std::make_shared<spdlog::sinks::stdout_sink_mt>())
                    : std::make_shared<spdlog::logger>("quorate", std::make_shared<FileSink>(file));
  auto formatter = std::make_unique<spdlog::pattern_formatter>();
  formatter->add_flag<RedisLevelSign>('*').set_pattern("%P:M %d %b %Y %H:%M:%S.%e %* %v");
  logger->set_formatter(std::move(formatter));
  logger->flush_on(spdlog::level::trace);
  spdlog::set_default_logger(std::move(logger));
  set_log_level(level);
  return {};
}

}  // namespace quorate::server
