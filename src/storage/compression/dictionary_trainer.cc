#include "storage/compression/dictionary_trainer.h"

#include <algorithm>
#include <utility>

#define ZDICT_STATIC_LINKING_ONLY  // NOLINT(readability-identifier-naming)
#include <zdict.h>

namespace quorate::storage {
namespace {

constexpr size_t kPrefixBytesMax = 64, kPartBytesMax = 24;
constexpr size_t kKeyPrefixBytesMax = 128;
constexpr size_t kLearnersMax = 32;
constexpr size_t kRareMax = 256;
constexpr unsigned kFrequent = 64;
constexpr size_t kDictionaryBytesMax = 32u << 10;
// The first dictionary is trained early on few samples; later ones use more and are better.
constexpr size_t kFirstSamplesBytes = 64u << 10, kSamplesBytes = 1u << 20;
constexpr size_t kSampleBytesMax = 8u << 10;
constexpr size_t kSamplesMin = 32;
constexpr size_t kSampleBytesPerByte = 8;  // sample bytes per byte of dictionary
constexpr size_t kTrainingPerTestSample = 7;
constexpr double kBetter = 0.95, kWorse = 1.2;
constexpr uint64_t kGrowthPerTraining = 16;
// The bytes of values between two trainings. This doubles after each that brings no improvement.
constexpr uint64_t kBackoffBytes = 2u << 20;
constexpr unsigned kFailedTrainingsMax = 12;

// The parameters are those of ZDICT_trainFromBuffer(), except for the size of the hash tables,
// which would take 10 MiB beyond `maxmemory`. Returns the dictionary's size or an error code.
size_t train_into(std::string& dictionary, const std::string& samples,
                  const std::vector<size_t>& sizes) {
  ZDICT_fastCover_params_t parameters{};
  parameters.d = 8;
  parameters.f = 17;
  parameters.steps = 4;
  return ZDICT_optimizeTrainFromBuffer_fastCover(dictionary.data(), dictionary.size(),
                                                 samples.data(), sizes.data(),
                                                 static_cast<unsigned>(sizes.size()), &parameters);
}

Family of_any_key(const Family& family) { return {family.db, family.form, {}, family.patterns}; }

bool looks_like_id(std::string_view part) {
  return part.size() > kPartBytesMax ||
         std::ranges::any_of(part, [](char c) { return c >= '0' && c <= '9'; });
}

}  // namespace

std::string prefix_of(std::string_view key) {
  std::string prefix;
  for (size_t colon = key.find(':'); colon != std::string_view::npos; colon = key.find(':')) {
    if (prefix.size() + kPartBytesMax >= kPrefixBytesMax) break;
    if (!looks_like_id(key.substr(0, colon))) prefix += key.substr(0, colon + 1);
    key.remove_prefix(colon + 1);
  }
  return prefix;
}

DictionaryTrainer::DictionaryTrainer(Dictionaries& dictionaries) : dictionaries_(dictionaries) {
  assign_dictionaries();
}

void DictionaryTrainer::set_patterns(std::shared_ptr<const KeyPatterns> patterns) {
  if (patterns == patterns_ || *patterns == *patterns_) return;
  patterns_ = std::move(patterns);
  learners_.clear();
  rare_.clear();
  assign_dictionaries();
}

void DictionaryTrainer::assign_dictionaries() {
  const auto all = dictionaries_.all();
  for (const auto& [id, dictionary] : all->by_id) {
    auto covering = patterns_->covering(*dictionary);
    if (!covering || flushed_.contains(id)) continue;
    Family family = dictionary->family;
    family.patterns = *std::move(covering);
    Learner& learner = learners_[family];
    learner.encoder = ValueEncoder(*dictionary);
    learner.due_bytes = kBackoffBytes;
  }
}

// Uses the Misra-Gries heavy-hitters algorithm, so any number of rare prefixes takes little memory.
bool DictionaryTrainer::is_frequent(const Family& family) {
  if (const auto at = rare_.find(family); at != rare_.end()) {
    if (++at->second < kFrequent) return false;
    rare_.erase(at);
    return true;
  }
  if (rare_.size() < kRareMax) {
    rare_.emplace(family, 1);
    return false;
  }
  for (auto at = rare_.begin(); at != rare_.end();) {
    at = --at->second == 0 ? rare_.erase(at) : std::next(at);
  }
  return false;
}

// Returns the family's learner, and creates it if needed. Returns null if the family is rare or
// there are too many learners.
DictionaryTrainer::Learner* DictionaryTrainer::learner_of(const Family& family) {
  if (const auto at = learners_.find(family); at != learners_.end()) return &at->second;
  if (learners_.size() >= kLearnersMax) return nullptr;
  const bool is_general = family.prefix.empty() && family.patterns.empty();
  if (!is_general && !is_frequent(family)) return nullptr;
  Learner& learner = learners_[family];
  learner.wanted_bytes = kFirstSamplesBytes;
  return &learner;
}

void DictionaryTrainer::learn(const Family& family, std::string_view key, std::string_view plain) {
  Learner* const learner = learner_of(family);
  if (learner == nullptr) {
    if (!family.prefix.empty()) learn(of_any_key(family), key, plain);
    return;
  }
  learner->seen_bytes += plain.size();
  if (learner->wanted_bytes == 0 && learner->seen_bytes < learner->due_bytes) return;
  if (learner->wanted_bytes == 0) learner->wanted_bytes = kSamplesBytes;
  const std::string_view sample = plain.substr(0, kSampleBytesMax);
  learner->samples.reserve(learner->wanted_bytes + kSampleBytesMax);
  std::string& prefix = learner->key_prefix;
  if (learner->sample_sizes.empty()) prefix = key.substr(0, kKeyPrefixBytesMax);
  prefix.erase(std::ranges::mismatch(prefix, key).in1, prefix.end());
  learner->samples += sample;
  learner->sample_sizes.push_back(sample.size());
  if (learner->samples.size() >= learner->wanted_bytes &&
      learner->sample_sizes.size() >= kSamplesMin) {
    train_dictionary(family, *learner);
  }
}

const ValueEncoder& DictionaryTrainer::encoder_of(const Family& family) const {
  const auto at = learners_.find(family);
  if (at != learners_.end() && at->second.encoder.dictionary() != Dictionary::kNone) {
    return at->second.encoder;
  }
  return family.prefix.empty() ? without_dictionary_ : encoder_of(of_any_key(family));
}

void DictionaryTrainer::train_dictionary(const Family& family, Learner& learner) {
  const std::string samples = std::exchange(learner.samples, {});
  const std::vector<size_t> sizes = std::exchange(learner.sample_sizes, {});
  std::string trained;
  trained.reserve(samples.size());
  std::vector<size_t> trained_sizes;
  std::vector<std::string_view> test_samples;
  for (size_t i = 0, at = 0; i < sizes.size(); at += sizes[i++]) {
    const std::string_view sample = std::string_view(samples).substr(at, sizes[i]);
    if (i % (kTrainingPerTestSample + 1) == 0) {
      test_samples.push_back(sample);
    } else {
      trained += sample;
      trained_sizes.push_back(sample.size());
    }
  }
  const auto ratio_with = [&](const ValueEncoder& encoder) {
    SizeTotals totals;
    std::string payload;
    for (const std::string_view sample : test_samples) {
      payload.clear();
      encoder.encode(family.form, sample, payload);
      totals.plain_bytes += sample.size();
      totals.compressed_bytes += payload.size();
    }
    return totals.ratio();
  };
  learner.ratio = ratio_with(encoder_of(family));
  learner.failed_trainings = std::min(learner.failed_trainings + 1, kFailedTrainingsMax);

  std::string bytes(std::min(kDictionaryBytesMax, trained.size() / kSampleBytesPerByte), '\0');
  const size_t size = train_into(bytes, trained, trained_sizes);
  if (ZDICT_isError(size) == 0) {
    bytes.resize(size);
    const double ratio = ratio_with(ValueEncoder(Dictionary{.family = {}, .bytes = bytes}));
    const bool helps = ratio < kBetter * std::min(learner.ratio, 1.0);
    SampledKeys keys = patterns_->describe(family, std::exchange(learner.key_prefix, {}));
    if (const auto added =
            helps ? dictionaries_.add(family, std::move(bytes), std::move(keys)) : nullptr) {
      learner.encoder = ValueEncoder(*added);
      learner.ratio = ratio;
      learner.failed_trainings = 0;
    }
  }
  const bool first = std::exchange(learner.wanted_bytes, 0) == kFirstSamplesBytes;
  learner.due_bytes = first ? 0 : learner.seen_bytes * kGrowthPerTraining;
  learner.earliest_bytes = learner.seen_bytes + (kBackoffBytes << learner.failed_trainings);
  learner.recent = {};
}

Dictionary::Id DictionaryTrainer::compress(const Family& family, std::string_view plain,
                                           std::string& out) {
  const ValueEncoder& encoder = encoder_of(family);
  const size_t before = out.size();
  encoder.encode(family.form, plain, out);
  auto at = learners_.find(family);
  if (at == learners_.end()) at = learners_.find(of_any_key(family));
  if (at == learners_.end()) return encoder.dictionary();
  Learner& learner = at->second;
  learner.recent.plain_bytes += plain.size();
  learner.recent.compressed_bytes += out.size() - before;
  if (learner.recent.plain_bytes >= kSamplesBytes) {
    const double ratio = std::exchange(learner.recent, {}).ratio();
    if (ratio > kWorse * learner.ratio && learner.seen_bytes >= learner.earliest_bytes) {
      learner.due_bytes = 0;
    }
  }
  return encoder.dictionary();
}

void DictionaryTrainer::forget_database(uint16_t db) {
  const auto is_of_database = [db](const auto& item) { return item.first.db == db; };
  std::erase_if(learners_, is_of_database);
  std::erase_if(rare_, is_of_database);
  const auto all = dictionaries_.all();
  for (const auto& [id, dictionary] : all->by_id) {
    if (dictionary->family.db == db) flushed_.insert(id);
  }
}

void DictionaryTrainer::forget_dictionary(Dictionary::Id id) {
  std::erase_if(learners_, [id](const auto& of) { return of.second.encoder.dictionary() == id; });
  flushed_.erase(id);
}

}  // namespace quorate::storage
