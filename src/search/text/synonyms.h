// Synonyms has the groups of words of one index that match each other in a query. A word may be in
// several groups. Thread: it is constant once filled, and any thread may read it.
#pragma once

#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace quorate::redis::search {

class Synonyms {
 public:
  using Lists = std::map<std::string, std::vector<std::string>, std::less<>>;

  // REQUIRES: the group is new, and its words are distinct and in lower case.
  void add_group(const std::string& group, std::span<const std::string> words) {
    for (const std::string& word : words) groups_by_word_[word].push_back(group);
    words_by_group_[group].assign(words.begin(), words.end());
  }

  const Lists& groups_by_word() const { return groups_by_word_; }

  // Calls `visit` with the other words of each group of the word.
  void visit(std::string_view word, const std::function<void(const std::string&)>& visit) const {
    const auto found = groups_by_word_.find(word);
    if (found == groups_by_word_.end()) return;
    for (const std::string& group : found->second) {
      for (const std::string& other : words_by_group_.at(group)) {
        if (other != word) visit(other);
      }
    }
  }

 private:
  Lists groups_by_word_, words_by_group_;
};

}  // namespace quorate::redis::search
