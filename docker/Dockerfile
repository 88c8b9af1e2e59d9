# Quorate's image: takes the arguments, the volume and the port of the official Redis image.
#
#   docker build -f docker/Dockerfile -t quorate .
#   docker run -p 6379:6379 -v quorate:/data quorate --appendonly yes

ARG BASE=debian:12-slim

FROM ${BASE} AS build
WORKDIR /quorate
COPY scripts/setup scripts/
RUN scripts/setup --run
COPY CMakeLists.txt CMakePresets.json ./
COPY cmake cmake
COPY conf conf
COPY include include
COPY src src
COPY scripts/build-optimized scripts/
COPY redis-compat/benchmarks/*.py redis-compat/benchmarks/
COPY redis-compat/harness/*.py redis-compat/harness/
# In a container the network decides who may connect.
RUN scripts/build-optimized -DQUORATE_PROTECTED_MODE=OFF \
    && strip --strip-debug build/package/quorate-server

FROM ${BASE}
LABEL org.opencontainers.image.title="Quorate" \
      org.opencontainers.image.description="A drop-in Redis that stays writable when nodes fail" \
      org.opencontainers.image.licenses="BSD-3-Clause" \
      org.opencontainers.image.version="0.14.0"
# The numbers of the official Redis image's user, so that a volume may change from one to the other.
RUN groupadd --system --gid 999 quorate \
    && useradd --system --uid 999 --gid quorate --home-dir /data --shell /usr/sbin/nologin quorate
# A rediss:// URL is verified with ca-certificates, unless tls-ca-cert-file names another authority.
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        libfmt9 libjemalloc2 liblmdb0 libre2-9 libsimdjson14 libspdlog1.10 libssl3 libstemmer0d \
        libutf8proc2 libuv1 libzstd1 ca-certificates redis-tools \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old /var/log/apt /var/log/dpkg.log
COPY --from=build /quorate/build/package/quorate-server /usr/local/bin/
COPY docker/entrypoint /usr/local/bin/quorate-entrypoint
COPY docker/healthcheck /usr/local/bin/quorate-healthcheck
COPY conf/quorate.conf /usr/local/etc/quorate/quorate.conf
COPY LICENSE SECURITY.md THIRD_PARTY_NOTICES.md /usr/share/doc/quorate/
RUN sed -i 's/^protected-mode yes$/protected-mode no/' /usr/local/etc/quorate/quorate.conf \
    && ln -s quorate-server /usr/local/bin/redis-server \
    && mkdir -p /data && chown quorate:quorate /data
VOLUME /data
WORKDIR /data
ENV QUORATE_HTTP_PORT=9121
EXPOSE 6379 9121 16379
# Failures do not count while a large directory is recovered.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["quorate-healthcheck"]
ENTRYPOINT ["quorate-entrypoint"]
CMD ["redis-server"]
