// This file builds a Config from files, standard input and command-line options. It handles
// includes, precedence, errors with their location, and warnings.
#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <fmt/format.h>
#include <glob.h>
#include <map>
#include <optional>
#include <utility>

#include "quorate/config/config.h"
#include "quorate/config/config_directives.h"
#include "quorate/config/config_syntax.h"
#include "quorate/runtime/words.h"

namespace quorate::server {
namespace {

// The limit for one file, so that an endless device cannot exhaust memory.
constexpr size_t kTextBytesMax = size_t{16} << 20;
constexpr int kIncludeDepthMax = 16;
constexpr int kFilesMax = 4096;  // repeated includes can multiply exponentially

// Returns a line for an error message. Secret values are hidden, to keep them out of terminals and
// logs.
std::string shown(std::string_view line, std::string_view name, const Directive* directive) {
  // An unknown name may be a mistyped `requirepass`.
  if (directive == nullptr ? line == name : !directive->has(kSensitive)) return std::string(line);
  return std::string(name) + " (hidden)";
}

// Redis 8 and Valkey have dozens of directives for their modules, and add more with each release.
bool is_directive_of_module(std::string_view name) {
  constexpr std::string_view kPrefixes[] = {"search-", "ts-",   "cf-", "bf-",
                                            "search.", "json.", "bf."};
  return std::ranges::any_of(kPrefixes, [name](std::string_view prefix) {
    return equal_nocase(name.substr(0, prefix.size()), prefix);
  });
}

class Loader {
 public:
  Loader(const ConfigFiles& files, std::string_view version) : files_(files), version_(version) {}

  runtime::Status load_file(const std::string& path) {
    const auto text = read(path);
    if (!text) return runtime::fail("Fatal error, " + text.error().message);
    return load_text(*text, "Reading the configuration file '" + path + "'", 0);
  }

  runtime::Status load_stdin() {
    const auto text = files_.read_stdin();
    if (!text) {
      return runtime::fail("Fatal error, can't read standard input: " + text.error().message);
    }
    return load_text(*text, "Reading standard input", 0);
  }

  runtime::Status load_option(const std::vector<std::string>& words) {
    std::string line = words.front();
    for (size_t i = 1; i < words.size(); ++i) line += ' ' + quoted_word(words[i]);
    return load_words(words, line, "Reading the command line", 0);
  }

  // Reports contradicting directives, at the line of the one that was given last.
  runtime::Status check() const {
    const auto found = contradiction_in(result_.config);
    if (!found) return {};
    const Given* last = nullptr;
    for (const std::string_view name : found->directives) {
      const auto at = given_.find(name);
      if (at == given_.end()) continue;
      if (last == nullptr || at->second.number > last->number) last = &at->second;
    }
    return fatal(last->place, last->line, found->reason);
  }

  CommandLine finish() {
    imply_persistence();
    warn_of_ignored();
    return std::move(result_);
  }

 private:
  runtime::Result<std::string> read(const std::string& path) {
    if (++files_read_ > kFilesMax) {
      return runtime::fail(fmt::format("more than {} configuration files", kFilesMax));
    }
    auto text = files_.read(path);
    if (text) return text;
    return runtime::fail(
        fmt::format("can't open config file '{}': {}", path, text.error().message));
  }

  std::unexpected<runtime::Error> fatal(std::string_view place, std::string_view line,
                                        std::string_view reason) const {
    return runtime::fail(
        fmt::format("\n*** FATAL CONFIG FILE ERROR (Quorate {}) ***\n{}\n>>> '{}'\n{}", version_,
                    place, line, reason));
  }

  runtime::Status load_text(std::string_view text, const std::string& source, int depth) {
    for (size_t number = 1; !text.empty(); ++number) {
      const std::string_view line = trimmed(runtime::next_word(text, '\n'));
      if (line.empty() || line.front() == '#') continue;
      const std::string place = fmt::format("{}, at line {}", source, number);
      const auto words = split_line(line);
      if (!words) return unbalanced(place, line);
      const auto status = load_words(*words, line, place, depth);
      if (!status) return status;
    }
    return {};
  }

  runtime::Status unbalanced(std::string_view place, std::string_view line) const {
    const std::string_view name = line.substr(0, line.find_first_of(" \t\"'"));
    return fatal(place, shown(line, name, find_directive(name)),
                 "Unbalanced quotes in configuration line");
  }

  runtime::Status load_words(const std::vector<std::string>& words, std::string_view line,
                             const std::string& place, int depth) {
    constexpr std::string_view kBad = "Bad directive or wrong number of arguments";
    if (equal_nocase(words.front(), "include")) {
      if (words.size() != 2) return fatal(place, line, kBad);
      return include(words[1], line, place, depth + 1);
    }
    const Directive* directive = find_directive(words.front());
    if (directive == nullptr && words.size() > 1 && is_directive_of_module(words.front())) {
      note_ignored(words.front());
      return {};
    }
    if (directive == nullptr) return fatal(place, shown(line, words.front(), nullptr), kBad);
    const std::vector<std::string_view> values(words.begin() + 1, words.end());
    const auto status = apply_directive(*directive, result_.config, values);
    if (!status) {
      return fatal(place, shown(line, words.front(), directive), status.error().message);
    }
    if (directive->has(kIgnored) && !directive->has(kForRedisFiles)) note_ignored(directive->name);
    given_[directive->name] = {++lines_, place, shown(line, words.front(), directive)};
    return {};
  }

  runtime::Status include(const std::string& pattern, std::string_view line,
                          const std::string& place, int depth) {
    if (depth > kIncludeDepthMax) {
      return fatal(place, line,
                   fmt::format("include files are nested more than {} deep", kIncludeDepthMax));
    }
    const bool is_pattern = pattern.find_first_of("*?[") != pattern.npos;
    for (const std::string& path :
         is_pattern ? files_.expand(pattern) : std::vector<std::string>{pattern}) {
      const auto text = read(path);
      if (!text) return fatal(place, line, text.error().message);
      const auto status = load_text(*text, "Reading the configuration file '" + path + "'", depth);
      if (!status) return status;
    }
    return {};
  }

  void note_ignored(std::string_view name) {
    if (!std::ranges::contains(ignored_, name)) ignored_.emplace_back(name);
  }

  // Redis keeps nothing on disk with `save ""` and `appendonly no`. Both must be given, because a
  // stock redis.conf has `appendonly no` and relies on Redis's default save points.
  void imply_persistence() {
    Config& config = result_.config;
    if (given_.contains("persistence") || !config.cluster_seeds.empty()) return;
    if (!given_.contains("save") || !config.save.empty()) return;
    if (find_directive("appendonly")->get(config) != "no") return;
    Config cache = config;
    cache.persistence = false;
    cache.is_persistence_implied = true;
    if (!mutable_contradiction_in(cache)) config = std::move(cache);
  }

  void warn_of_ignored() {
    if (ignored_.empty()) return;
    result_.warnings.push_back("directives without a meaning here, accepted and ignored: " +
                               join(ignored_, ", "));
  }

  const ConfigFiles& files_;
  std::string_view version_;
  CommandLine result_;
  struct Given {
    size_t number = 0;  // the line's position across all sources
    std::string place, line;
  };
  std::map<std::string_view, Given> given_;  // the last line of each directive
  size_t lines_ = 0;
  std::vector<std::string> ignored_;  // without duplicates, in order of appearance
  int files_read_ = 0;
};

// The configuration sources that the arguments name, before any of them is read.
struct Plan {
  std::optional<std::string> file;
  bool use_stdin = false;
  // Each option as the words of a line, beginning with its name.
  std::vector<std::vector<std::string>> options;
};

// Adds the option `argument`, which begins with "--". Returns true if it includes its value, as in
// "--port 6380".
bool begin_option(Plan& plan, std::string_view argument) {
  auto words = split_line(argument.substr(2));
  if (!words) words.emplace({std::string(argument.substr(2))});
  const bool complete = words->size() > 1;
  plan.options.push_back(std::move(*words));
  return complete;
}

Plan plan_of(std::span<const std::string_view> arguments) {
  Plan plan;
  size_t first = 0;
  if (!arguments.empty() && !arguments[0].starts_with('-')) {
    plan.file = std::string(arguments[0]);
    first = 1;
  }
  bool value_expected = false;
  for (size_t i = first; i < arguments.size(); ++i) {
    const std::string_view argument = arguments[i];
    const bool last = i + 1 == arguments.size();
    if (argument == "-" && (i == 0 || last)) {
      plan.use_stdin = true;
    } else if (!value_expected && argument.starts_with("--")) {
      value_expected = !begin_option(plan, argument);
      // `--save` alone means `--save ""`. It is the only option whose value may be omitted.
      const bool alone = last || arguments[i + 1].starts_with("--");
      if (value_expected && alone && equal_nocase(argument, "--save")) {
        plan.options.back().emplace_back();
        value_expected = false;
      }
    } else {
      if (plan.options.empty()) plan.options.emplace_back();
      // No shell removes the quotes of `--save ""` in a variable or in a list of arguments.
      const bool is_no_save = value_expected && equal_nocase(arguments[i - 1], "--save") &&
                              split_line(argument) == std::vector<std::string>{""};
      plan.options.back().emplace_back(is_no_save ? "" : argument);
      value_expected = false;
    }
  }
  std::erase_if(plan.options, [](const auto& words) { return words.empty(); });
  return plan;
}

struct FileCloser {
  void operator()(std::FILE* file) const { std::fclose(file); }
};

runtime::Result<std::string> read_all(std::FILE* file) {
  std::string text;
  std::array<char, 16384> buffer{};
  while (std::feof(file) == 0) {
    const size_t count = std::fread(buffer.data(), 1, buffer.size(), file);
    if (std::ferror(file) != 0) {
      return std::unexpected(runtime::Error{errno, std::strerror(errno)});
    }
    text.append(buffer.data(), count);
    if (text.size() > kTextBytesMax) {
      return runtime::fail(fmt::format("larger than {} bytes", kTextBytesMax));
    }
  }
  return text;
}

runtime::Result<std::string> read_file(const std::string& path) {
  const std::unique_ptr<std::FILE, FileCloser> file(std::fopen(path.c_str(), "re"));
  if (!file) return std::unexpected(runtime::Error{errno, std::strerror(errno)});
  return read_all(file.get());
}

std::vector<std::string> expand_pattern(const std::string& pattern) {
  std::vector<std::string> paths;
  glob_t found{};
  if (::glob(pattern.c_str(), 0, nullptr, &found) == 0) {
    paths.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  }
  ::globfree(&found);
  return paths;
}

}  // namespace

ConfigFiles process_config_files() {
  return {read_file, expand_pattern, [] { return read_all(stdin); }};
}

runtime::Result<CommandLine> read_command_line(std::span<const std::string_view> arguments,
                                               const ConfigFiles& files, std::string_view version) {
  if (!arguments.empty()) {
    CommandLine only;
    if (arguments[0] == "-v" || arguments[0] == "--version") {
      only.action = CommandLine::Action::show_version;
      return only;
    }
    if (arguments[0] == "-h" || arguments[0] == "--help") {
      only.action = CommandLine::Action::show_help;
      return only;
    }
  }
  ToolArguments tool;
  const auto rest = parse_tool_arguments(arguments, tool);
  if (!rest) return std::unexpected(rest.error());
  const Plan plan = plan_of(*rest);
  Loader loader(files, version);
  runtime::Status status;
  if (plan.file) status = loader.load_file(*plan.file);
  if (status && plan.use_stdin) status = loader.load_stdin();
  for (const auto& words : plan.options) {
    if (status) status = loader.load_option(words);
  }
  if (status) status = loader.check();
  if (!status) return std::unexpected(status.error());
  CommandLine result = loader.finish();
  result.config_file = plan.file.value_or("");
  static_cast<ToolArguments&>(result) = std::move(tool);
  return result;
}

void hide_passwords(std::span<char*> arguments) {
  bool is_secret = false;
  for (char* const text : arguments) {
    const std::string_view argument = text;
    size_t from = 0, until = is_secret ? argument.size() : 0;
    if (argument.starts_with("--")) {
      from = std::min(argument.find(' '), argument.size());
      const Directive* const directive = find_directive(argument.substr(2, from - 2));
      is_secret = directive != nullptr && directive->has(kSensitive);
      until = is_secret ? argument.size() : 0;
    }
    if (const size_t scheme = argument.find("://"); !is_secret && scheme != argument.npos) {
      from = scheme + 3;
      until = argument.contains('@') ? argument.rfind('@') : 0;
    }
    for (size_t i = from; i < until; ++i) text[i] = '*';
  }
}

std::string command_line_help() {
  return R"(Usage: quorate-server [/path/to/quorate.conf] [options] [-]
       quorate-server - (read the configuration from standard input)
       quorate-server -v or --version
       quorate-server -h or --help
       quorate-server --status [redis://host:6379 …] (show the cluster; exit 1 if it is not healthy)
       quorate-server --import redis://old:6379 (copy all keys to the running server)
       quorate-server --import redis://from:6379 redis://to:6379 [--users] [--follow]
       quorate-server --compare redis://old:6379 (name the keys that differ)
       quorate-server --backup redis://host:6379 FOLDER [--keep 7d] [--base-every 1d]
       quorate-server --restore FOLDER redis://host:6379 [--until TIME] [--match PATTERN] [--users]
       quorate-server --restore FOLDER redis://host:6379 --dry-run (show what it would do)
       quorate-server --list-backup FOLDER (show the times that can be restored)
       quorate-server --verify-backup FOLDER (check all checksums; exit 1 if there is damage)

Options that most people need:
       --port 6379                     where clients connect
       --bind 127.0.0.1                addresses to listen on
       --dir ./                        where the data is kept
       --requirepass PASSWORD          what clients must know
       --maxmemory 1gb                 with --maxmemory-policy allkeys-adaptive for a cache
       --http-port 9121                metrics, health checks and a page
       --cluster-seeds HOST:PORT       a node of the cluster to join

Every directive of the configuration file is also an option; options win over the file.
See `man quorate-server` and the comments in quorate.conf.

Examples:
       quorate-server (port 6379, data in the working directory)
       quorate-server --port 7777 --dir /var/lib/quorate
       quorate-server /etc/quorate.conf --loglevel verbose
       echo 'maxmemory 128mb' | quorate-server -
)";
}

}  // namespace quorate::server
