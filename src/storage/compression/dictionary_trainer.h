// DictionaryTrainer: learns from the values that are compressed, and says with which dictionary.
//
// A family's values are sampled; a dictionary made from most samples is tried on the others, and
// taken if it beats what the family would use without it. That one rule gives a family its first
// dictionary, a prefix its own, and changed data a new one. Trials come as the family grows, and
// when its values shrink less than they did. Thread: the compressing one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/storage/compression/dictionaries.h"

namespace quorate::storage {

// The parts of a key before its last colon, without those that look like an id: "user:" and "cart:"
// of "user:17:cart:2".
std::string prefix_of(std::string_view key);

class DictionaryTrainer {
 public:
  // Goes on with the newest dictionary of each family.
  explicit DictionaryTrainer(Dictionaries& dictionaries);

  // May train, which takes a tenth of a second.
  void learn(const Family& family, std::string_view plain);
  // Appends the compressed payload, and returns the id of its dictionary.
  Dictionary::Id compress(const Family& family, std::string_view plain, std::string& out);
  // Forgets the samples of a database, and uses its dictionaries no more.
  void forget_database(uint16_t db);
  void forget_dictionary(Dictionary::Id id);

 private:
  struct Shrinking {
    uint64_t plain_bytes = 0, compressed_bytes = 0;
    double ratio() const {
      return static_cast<double>(compressed_bytes) / static_cast<double>(plain_bytes);
    }
  };
  struct Learner {
    ValueEncoder encoder;  // without a dictionary if the family has none of its own
    std::string samples;
    std::vector<size_t> sample_sizes;
    size_t wanted_bytes = 0;  // of samples for the next trial; 0: none is being prepared
    // Bytes of all values so far, and at how many the next trial is due or, at the earliest, may
    // be.
    uint64_t seen_bytes = 0, due_bytes = 0, rested_bytes = 0;
    unsigned vain_trials = 0;  // in a row
    double ratio = 1;          // at the last trial
    Shrinking lately;
  };

  Learner* learner_of(const Family& family);
  bool is_frequent(const Family& family);
  const ValueEncoder& encoder_of(const Family& family) const;
  void try_dictionary(const Family& family, Learner& learner);

  Dictionaries& dictionaries_;
  std::map<Family, Learner> learners_;
  std::map<Family, unsigned> rare_;  // how often prefixes without a learner were met, at least
  const ValueEncoder without_dictionary_;
};

}  // namespace quorate::storage
