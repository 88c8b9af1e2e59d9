#include "quorate/coordinator/election/receipt_log.h"

#include <algorithm>
#include <utility>

namespace quorate::coordinator {

bool ReceiptRecord::collect(std::string_view records, uint64_t number, RecordedReplies& replies) {
  const size_t before = replies.size();
  for (object::ByteReader in(records); in.remaining() != 0;) {
    const ReceiptRecord record = wire::read<ReceiptRecord>(in);
    const bool is_next = in.ok() && record.number == number && record.index == replies.size();
    if (is_next) replies.emplace_back(record.reply);
  }
  return replies.size() != before;
}

void ReceiptLog::limit_forgotten(uint64_t turn) {
  forgotten_until_ = std::min(forgotten_until_, turn);
}

void ReceiptLog::append(uint64_t turn, uint64_t previous, std::string_view sections) {
  if (turn <= to_) return;
  if (std::exchange(to_, turn) != previous) from_ = previous;
  for (object::ByteReader in(sections); in.remaining() != 0;) {
    const ReceiptSection section = wire::read<ReceiptSection>(in);
    if (!in.ok()) {
      from_ = turn;
      break;
    }
    Chunks& chunks = senders_[section.sender];
    while (!chunks.empty() && chunks.front().last_number < section.first_open) pop(chunks);
    push(chunks, {turn, section.last_number, std::string(section.records)});
  }
  while (bytes_ > kBytesMax) drop_oldest();
}

void ReceiptLog::prepend(const ReceiptLog& earlier) {
  if (earlier.term_ != term_ || earlier.from_ >= from_ || earlier.to_ < from_) return;
  for (const auto& [sender, theirs] : earlier.senders_) {
    Chunks& chunks = senders_[sender];
    while (!chunks.empty() && chunks.front().turn <= from_) pop(chunks);
    for (const Chunk& chunk : theirs) {
      if (chunk.turn <= from_) push(chunks, chunk);
    }
    std::ranges::sort(chunks, {}, &Chunk::turn);
  }
  from_ = earlier.from_;
}

void ReceiptLog::push(Chunks& chunks, Chunk chunk) {
  bytes_ += sizeof chunk + chunk.records.size();
  chunks.push_back(std::move(chunk));
}

void ReceiptLog::pop(Chunks& chunks) {
  bytes_ -= sizeof(Chunk) + chunks.front().records.size();
  chunks.pop_front();
}

void ReceiptLog::drop_oldest() {
  const auto oldest = std::ranges::min_element(senders_, {}, [](const auto& sender) {
    return sender.second.empty() ? UINT64_MAX : sender.second.front().turn;
  });
  from_ = std::max(from_, oldest->second.front().turn);
  pop(oldest->second);
}

uint64_t ReceiptLog::find(uint64_t sender, uint64_t number, RecordedReplies& replies) const {
  const auto at = senders_.find(sender);
  if (at == senders_.end()) return 0;
  uint64_t last_turn = 0;
  for (const Chunk& chunk : at->second) {
    if (chunk.last_number < number) continue;
    if (ReceiptRecord::collect(chunk.records, number, replies)) last_turn = chunk.turn;
  }
  return last_turn;
}

std::vector<std::string_view> ReceiptLog::records_of(uint64_t sender) const {
  std::vector<std::string_view> records;
  if (!senders_.contains(sender)) return records;
  for (const Chunk& chunk : senders_.at(sender)) records.emplace_back(chunk.records);
  return records;
}

void ReceiptLog::encode(object::ByteWriter& out) const {
  term_.encode(out);
  for (const uint64_t turn : {from_, to_, forgotten_until_}) out.varint(turn);
  out.varint(senders_.size());
  for (const auto& [sender, chunks] : senders_) {
    out.fixed64(sender);
    out.varint(chunks.size());
    for (const Chunk& chunk : chunks) {
      out.varint(chunk.turn);
      out.varint(chunk.last_number);
      out.sized(chunk.records);
    }
  }
}

ReceiptLog ReceiptLog::decode(object::ByteReader& in) {
  ReceiptLog log(storage::Ballot::decode(in));
  log.from_ = in.varint();
  log.to_ = in.varint();
  log.forgotten_until_ = in.varint();
  for (uint64_t senders = in.count(sizeof(uint64_t)); senders > 0 && in.ok(); --senders) {
    Chunks& chunks = log.senders_[in.fixed64()];
    for (uint64_t left = in.count(3); left > 0 && in.ok(); --left) {
      log.push(chunks, {in.varint(), in.varint(), std::string(in.sized())});
    }
  }
  return log;
}

}  // namespace quorate::coordinator
