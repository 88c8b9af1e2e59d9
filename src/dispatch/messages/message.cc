#include "quorate/dispatch/messages/message.h"

#include <utility>

namespace quorate::redis {

void PubsubMessage::encode(std::string& messages) const {
  object::ByteWriter out(messages);
  out.byte(std::to_underlying(kind));
  out.sized(channel);
  out.sized(text);
}

PubsubMessage PubsubMessage::decode(object::ByteReader& in) {
  const PubsubMessage message{static_cast<Kind>(in.byte()), in.sized(), in.sized()};
  if (message.kind > Kind::local_event) in.reject();
  return message;
}

void MessageRecord::encode(std::string& records) const {
  object::ByteWriter out(records);
  out.byte(std::to_underlying(source));
  if (source != Source::no_term) {
    out.fixed64(group);
    out.varint(shard);
    term.encode(out);
    out.varint(after);
    out.varint(turn);
  }
  out.sized(messages);
}

MessageRecord MessageRecord::decode(object::ByteReader& in) {
  MessageRecord record{static_cast<Source>(in.byte())};
  if (record.source > Source::successor) in.reject();
  if (record.source != Source::no_term) {
    record = {record.source, in.fixed64(), in.varint(), storage::Ballot::decode(in),
              in.varint(),   in.varint()};
  }
  record.messages = in.sized();
  return record;
}

}  // namespace quorate::redis
