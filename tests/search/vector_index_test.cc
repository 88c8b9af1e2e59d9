#include "search/vector/vector_index.h"

#include <algorithm>
#include <cmath>
#include <gtest/gtest.h>
#include <map>
#include <random>
#include <vector>

namespace quorate::redis::search {
namespace {

using Components = std::vector<double>;

TEST(DotProduct, EveryKernelGivesTheSameSum) {
  std::mt19937 random(1);
  for (const size_t size : {64, 384, 32'768}) {
    std::vector<int8_t> left(size), right(size), extreme(size, -127);
    for (int8_t& byte : left) byte = static_cast<int8_t>(static_cast<int>(random() % 255) - 127);
    for (int8_t& byte : right) byte = static_cast<int8_t>(static_cast<int>(random() % 255) - 127);
    const int32_t expected = dot_kernels().back().run(left.data(), right.data(), size);
    for (const DotKernel& kernel : dot_kernels()) {
      EXPECT_EQ(kernel.run(left.data(), right.data(), size), expected) << kernel.name;
      EXPECT_EQ(kernel.run(extreme.data(), extreme.data(), size), 127 * 127 * size) << kernel.name;
    }
  }
}

TEST(VectorFormat, HalvesAreThoseOfIeee754) {
  const Components numbers{1, -2, 65504, 0x1p-24, 0};
  const std::string blob("\x00\x3c\x00\xc0\xff\x7b\x01\x00\x00\x00", 10);
  const VectorOptions options{.type = ComponentType::float16, .dimensions = 5};
  EXPECT_EQ(encode_vector(ComponentType::float16, numbers), blob);
  EXPECT_EQ(decode_vector(options, blob), numbers);
  EXPECT_EQ(encode_vector(ComponentType::float16, Components{70'000}), std::nullopt);
  EXPECT_EQ(decode_vector(options, blob.substr(2)), std::nullopt);
  EXPECT_EQ(decode_vector(options, blob.substr(2) + "\x01\x7c"), std::nullopt) << "NaN";
}

// A VectorIndex beside a map of the same vectors.
class VectorRig {
 public:
  explicit VectorRig(const VectorOptions& options) : options_(options), index_(options, 100) {}

  VectorIndex& index() { return index_; }
  // Moves the random vectors away from zero, or makes their norms differ.
  void set_centre(double centre) { centre_ = centre; }
  void set_norm_spread(double spread) { norm_spread_ = spread; }

  Components random_vector() {
    Components components(options_.dimensions);
    const double size = std::exp(norm_spread_ * normal_(random_));
    for (double& component : components) component = centre_ + size * normal_(random_);
    return *decode_vector(options_, *encode_vector(options_.type, components));
  }
  void set(DocumentId id, const Components& components) {
    index_.set(id, *encode_vector(options_.type, components), pace_);
    all_[id] = components;
  }
  void remove(DocumentId id) {
    index_.remove(id, pace_);
    all_.erase(id);
  }
  void link_all() {
    while (index_.backlog() != 0) index_.link_next(pace_);
  }

  // Returns the share of the true results that random queries find.
  double recall(const VectorIndex::Wanted& wanted, DocumentId every = 1) {
    const DocumentFilter filter = [every](DocumentId id) { return id % every == 0; };
    size_t found = 0, expected = 0;
    for (int i = 0; i < 20; ++i) {
      const Components query = random_vector();
      std::vector<Neighbor> truth;
      for (const auto& [id, vector] : all_) {
        const double own = distance(query, vector);
        if (filter(id) && own <= wanted.radius) truth.push_back({own, id});
      }
      std::sort(truth.begin(), truth.end());
      truth.resize(std::min(truth.size(), wanted.count));
      expected += truth.size();
      for (const Neighbor& hit : index_.find(index_.probe(query), wanted, filter, pace_)) {
        EXPECT_NEAR(hit.distance, distance(query, all_.at(hit.id)), 1e-9);
        found += std::ranges::count(truth, hit.id, &Neighbor::id);
      }
    }
    EXPECT_GT(expected, 0);
    return static_cast<double>(found) / static_cast<double>(expected);
  }

 private:
  double distance(const Components& one, const Components& other) const {
    double dot = 0, ones = 0, others = 0;
    for (size_t i = 0; i < one.size(); ++i) {
      dot += one[i] * other[i];
      ones += one[i] * one[i];
      others += other[i] * other[i];
    }
    if (options_.metric == Metric::l2) return ones + others - 2 * dot;
    return 1 - (options_.metric == Metric::cosine ? dot / std::sqrt(ones * others) : dot);
  }

  const VectorOptions options_;
  VectorIndex index_;
  std::map<DocumentId, Components> all_;
  Pace pace_;
  double centre_ = 0, norm_spread_ = 0;
  std::mt19937 random_{1};
  std::normal_distribution<double> normal_;
};

TEST(VectorScan, IsExactEvenWhereQuantizationIsCoarse) {
  for (const Metric metric : {Metric::cosine, Metric::inner_product, Metric::l2}) {
    for (const auto type :
         {ComponentType::float32, ComponentType::float64, ComponentType::float16}) {
      VectorRig rig({.type = type, .metric = metric, .dimensions = 9});
      for (DocumentId id = 0; id < 200; ++id) {
        Components vector = rig.random_vector();
        vector[0] = 500;  // The other components round to zero.
        rig.set(id, vector);
      }
      EXPECT_EQ(rig.recall({.count = 5}), 1);
      EXPECT_EQ(rig.recall({.count = 5}, 7), 1);
    }
  }
}

constexpr VectorOptions kSmallGraph{.metric = Metric::l2,
                                    .dimensions = 8,
                                    .has_graph = true,
                                    .m = 6,
                                    .ef_construction = 32,
                                    .ef_runtime = 24};

TEST(VectorGraph, KeepsItsRecallAndSizeWhenAllVectorsAreReplaced) {
  VectorRig rig(kSmallGraph);
  size_t first_bytes = 0;
  for (int round = 0; round < 4; ++round) {
    for (DocumentId id = 0; id < 1500; ++id) {
      rig.set(id, rig.random_vector());
      rig.link_all();
    }
    if (round == 0) first_bytes = rig.index().memory_bytes();
    EXPECT_GT(rig.recall({.count = 10}), 0.95) << round;
  }
  EXPECT_LT(rig.index().memory_bytes(), first_bytes * 11 / 10);
  EXPECT_GT(rig.recall({.radius = 5}), 0.95);
  EXPECT_GT(rig.recall({.count = 10}, 3), 0.95);
  EXPECT_EQ(rig.recall({.count = 10}, 400), 1) << "It falls back to the scan.";
}

TEST(VectorGraph, FindsVectorsThatAreNotLinkedYetAndSurvivesMassRemoval) {
  VectorRig rig(kSmallGraph);
  for (DocumentId id = 0; id < 2000; ++id) {
    rig.set(id, rig.random_vector());
    if (id == 1000) rig.link_all();
  }
  EXPECT_GT(rig.recall({.count = 10}), 0.95);
  rig.link_all();
  for (DocumentId id = 0; id < 1800; ++id) rig.remove(id);
  EXPECT_GT(rig.recall({.count = 10}), 0.95);
}

TEST(VectorGraph, KeepsItsRecallWhereTheCodesAreAlike) {
  for (const Metric metric : {Metric::cosine, Metric::l2}) {
    VectorOptions options = kSmallGraph;
    options.metric = metric;
    VectorRig rig(options);
    rig.set_centre(300);
    for (DocumentId id = 0; id < 1500; ++id) rig.set(id, rig.random_vector());
    rig.link_all();
    EXPECT_GT(rig.recall({.count = 10}), 0.95);
  }
}

TEST(VectorGraph, FindsTheLargestInnerProductsAmongVaryingNorms) {
  VectorOptions options = kSmallGraph;
  options.metric = Metric::inner_product;
  VectorRig rig(options);
  rig.set_norm_spread(1);
  for (DocumentId id = 0; id < 1500; ++id) rig.set(id, rig.random_vector());
  rig.link_all();
  EXPECT_GT(rig.recall({.count = 10}), 0.95);
}

TEST(VectorMemory, FollowsTheVectorsAndNotTheDocuments) {
  constexpr size_t kBytesPerVector = 5 * 1024 + 64;
  VectorRig rig({.dimensions = 1024});
  for (DocumentId id = 0; id < 1000; ++id) rig.set(100 * id, rig.random_vector());
  EXPECT_GT(rig.index().memory_bytes(), 1000 * kBytesPerVector);
  EXPECT_LT(rig.index().memory_bytes(), 1500 * kBytesPerVector);
  for (DocumentId id = 0; id < 990; ++id) rig.remove(100 * id);
  EXPECT_LT(rig.index().memory_bytes(), 300 * kBytesPerVector);
  EXPECT_EQ(rig.recall({.count = 3}), 1);
}

TEST(VectorGraph, CopiesOfOneVectorDoNotTrapTheSearch) {
  VectorRig rig(kSmallGraph);
  const Components copy(8, 9);
  for (DocumentId id = 0; id < 1500; ++id) {
    rig.set(id, id < 500 || id % 2 == 0 ? copy : rig.random_vector());
    rig.link_all();
  }
  EXPECT_GT(rig.recall({.count = 10}), 0.95);
}

TEST(VectorGraph, CopiesShareOneVectorUntilTheLastIsRemoved) {
  VectorRig rig(kSmallGraph);
  std::vector<Components> distinct(120);
  for (Components& vector : distinct) vector = rig.random_vector();
  for (DocumentId id = 0; id < 6000; ++id) rig.set(id, distinct[id % 120]);
  EXPECT_EQ(rig.index().backlog(), 120);
  rig.link_all();
  for (DocumentId id = 0; id < 6000; ++id) {
    if (id % 120 < 10 || id / 120 % 2 == 1) rig.remove(id);
  }
  Pace pace;
  const DocumentFilter all = [](DocumentId) { return true; };
  for (DocumentId n = 0; n < 120; ++n) {
    const auto found = rig.index().find(rig.index().probe(distinct[n]), {.count = 30}, all, pace);
    EXPECT_EQ(std::ranges::count(found, 0.0, &Neighbor::distance), n < 10 ? 0 : 25) << n;
  }
}

}  // namespace
}  // namespace quorate::redis::search
