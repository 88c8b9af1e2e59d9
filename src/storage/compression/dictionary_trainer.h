// The DictionaryTrainer trains zstd dictionaries on the values that it compresses, and chooses the
// dictionary for each value.
//
// It samples a family's values, trains a candidate dictionary on most of the samples, and evaluates
// it on the rest. The candidate is adopted if it beats what the family would otherwise use. This
// one rule gives a family its first dictionary, a prefix its own, and changed data a new one.
// Training is repeated as the family grows, and when its compression ratio gets worse. Thread: the
// compressor's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "quorate/storage/compression/dictionaries.h"
#include "quorate/storage/compression/key_patterns.h"

namespace quorate::storage {

// Returns the parts of a key before its last colon, without those that look like an id. For
// "user:17:cart:2" it returns "user:cart:".
std::string prefix_of(std::string_view key);

class DictionaryTrainer {
 public:
  // Starts with the newest stored dictionary of each family.
  explicit DictionaryTrainer(Dictionaries& dictionaries);

  // Sets the patterns from which the callers derive Family::patterns; at first there are none. If
  // they have changed, all samples are discarded, and each dictionary goes to the family that may
  // use it now, if there is one.
  void set_patterns(std::shared_ptr<const KeyPatterns> patterns);
  // Samples the value. This may train a dictionary, which takes a tenth of a second.
  void learn(const Family& family, std::string_view key, std::string_view plain);
  // Appends the compressed payload, and returns the id of its dictionary.
  Dictionary::Id compress(const Family& family, std::string_view plain, std::string& out);
  // Discards the samples of a database and stops using its dictionaries.
  void forget_database(uint16_t db);
  void forget_dictionary(Dictionary::Id id);

 private:
  struct SizeTotals {
    uint64_t plain_bytes = 0, compressed_bytes = 0;
    double ratio() const {
      return static_cast<double>(compressed_bytes) / static_cast<double>(plain_bytes);
    }
  };
  struct Learner {
    ValueEncoder encoder;  // has no dictionary until the family gets its own
    std::string samples;
    std::vector<size_t> sample_sizes;
    std::string key_prefix;   // common to the keys of the samples
    size_t wanted_bytes = 0;  // sample bytes for the next training; 0 while not sampling
    // seen_bytes is the total size of all values so far. The next training is due when it reaches
    // due_bytes. A worse ratio can trigger one earlier, but not before earliest_bytes.
    uint64_t seen_bytes = 0, due_bytes = 0, earliest_bytes = 0;
    unsigned failed_trainings = 0;  // consecutive trainings without improvement
    double ratio = 1;               // measured at the last training
    SizeTotals recent;
  };

  void assign_dictionaries();
  Learner* learner_of(const Family& family);
  bool is_frequent(const Family& family);
  const ValueEncoder& encoder_of(const Family& family) const;
  void train_dictionary(const Family& family, Learner& learner);

  Dictionaries& dictionaries_;
  std::shared_ptr<const KeyPatterns> patterns_ = std::make_shared<const KeyPatterns>();
  std::set<Dictionary::Id> flushed_;  // dictionaries that are not used for new values
  std::map<Family, Learner> learners_;
  std::map<Family, unsigned> rare_;  // a lower bound for the count of each family without a learner
  const ValueEncoder without_dictionary_;
};

}  // namespace quorate::storage
