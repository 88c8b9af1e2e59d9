// append_command() encodes a command as a client sends it: a RESP array of bulk strings. Thread:
// any.
#pragma once

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>

namespace quorate::redis {

inline void append_command(std::string& to, std::span<const std::string_view> words) {
  to += '*';
  to += std::to_string(words.size());
  to += "\r\n";
  for (const std::string_view word : words) {
    to += '$';
    to += std::to_string(word.size());
    to += "\r\n";
    to += word;
    to += "\r\n";
  }
}

inline void append_command(std::string& to, std::initializer_list<std::string_view> words) {
  append_command(to, std::span(words.begin(), words.size()));
}

}  // namespace quorate::redis
