#include "quorate/runtime/certificate_expiry.h"

#include <algorithm>
#include <ctime>
#include <memory>
#include <openssl/err.h>
#include <openssl/pem.h>

namespace quorate::runtime {

std::optional<uint64_t> certificate_expiry_s(const std::string& path) {
  if (path.empty()) return std::nullopt;
  const std::unique_ptr<BIO, decltype(&BIO_free)> file(BIO_new_file(path.c_str(), "r"), &BIO_free);
  const std::unique_ptr<X509, decltype(&X509_free)> certificate(
      file != nullptr ? PEM_read_bio_X509(file.get(), nullptr, nullptr, nullptr) : nullptr,
      &X509_free);
  std::tm expiry{};
  const bool is_read = certificate != nullptr &&
                       ASN1_TIME_to_tm(X509_get0_notAfter(certificate.get()), &expiry) == 1;
  ERR_clear_error();  // A later TLS call on this thread would report it as its own.
  if (!is_read) return std::nullopt;
  return static_cast<uint64_t>(std::max<std::time_t>(::timegm(&expiry), 1));
}

}  // namespace quorate::runtime
