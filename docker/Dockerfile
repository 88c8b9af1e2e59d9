# Quorate's image: it replaces those of Redis, Valkey, Redis Stack and Bitnami.
#
#   docker build -f docker/Dockerfile -t quorate .
#   docker run -p 6379:6379 -v quorate:/data quorate --appendonly yes

ARG BASE=debian:12-slim
ARG MICROMAMBA=mambaorg/micromamba:2

FROM ${MICROMAMBA} AS micromamba

FROM ${BASE} AS build
WORKDIR /quorate
COPY --from=micromamba /bin/micromamba /usr/local/bin/
COPY scripts/install-toolchain scripts/
RUN scripts/install-toolchain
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
# The server loads the compiler's C++ runtime from its own folder, because Debian's is older.
RUN scripts/build-optimized -DQUORATE_PROTECTED_MODE=OFF -DCMAKE_BUILD_RPATH='$ORIGIN' \
    && strip --strip-debug build/package/quorate-server \
    && strip -o build/package/libstdc++.so.6 "$(c++ -print-file-name=libstdc++.so)"

FROM ${BASE}
LABEL org.opencontainers.image.title="Quorate" \
      org.opencontainers.image.description="A drop-in Redis that stays writable when nodes fail" \
      org.opencontainers.image.licenses="BSD-3-Clause" \
      org.opencontainers.image.version="0.15.0"
# The numbers of the official Redis image's user, so that a volume may change from one to the other.
RUN groupadd --system --gid 999 quorate \
    && useradd --system --uid 999 --gid quorate --home-dir /data --shell /usr/sbin/nologin quorate \
    && for name in redis valkey; do groupadd --non-unique --gid 999 $name \
        && useradd --system --non-unique --uid 999 --gid 999 --home-dir /data --shell /usr/sbin/nologin $name || exit; done
# A rediss:// URL is verified with ca-certificates, unless tls-ca-cert-file names another authority.
RUN apt-get update \
    && apt-get install -y --no-install-recommends \
        libfmt9 libjemalloc2 liblmdb0 libre2-9 libsimdjson14 libspdlog1.10 libssl3 libstemmer0d \
        libutf8proc2 libuv1 libzstd1 ca-certificates redis-tools \
    && apt-get clean \
    && rm -rf /var/lib/apt/lists/* /var/cache/debconf/*-old /var/log/apt /var/log/dpkg.log
COPY --from=build /quorate/build/package/quorate-server /quorate/build/package/libstdc++.so.6 /usr/local/libexec/quorate/
COPY docker/entrypoint /usr/local/bin/quorate-entrypoint
COPY docker/entrypoint /usr/bin/redis-server
COPY docker/entrypoint /usr/bin/redis-stack-server
COPY docker/healthcheck /usr/local/bin/quorate-healthcheck
COPY conf/quorate.conf /usr/local/etc/quorate/quorate.conf
COPY LICENSE SECURITY.md THIRD_PARTY_NOTICES.md /usr/share/doc/quorate/
RUN sed -i 's/^protected-mode yes$/protected-mode no/' /usr/local/etc/quorate/quorate.conf
# The programs of the other images. Their scripts are copies, because a service may mount its own
# script over one, and a mount follows a link.
RUN cd /usr/local/bin \
    && for name in quorate-server redis-server redis-stack-server redis-sentinel \
        valkey-server valkey-sentinel valkey-cli valkey-benchmark valkey-check-aof valkey-check-rdb; \
        do ln -s quorate-entrypoint $name || exit; done \
    && ln -s /usr/bin/redis-cli /usr/bin/redis-benchmark /usr/bin/redis-check-aof /usr/bin/redis-check-rdb . \
    && for folder in /opt/redis-stack /opt/bitnami/redis /opt/bitnami/valkey; \
        do mkdir -p $folder && ln -s /usr/local/bin $folder/bin || exit; done \
    && for folder in / /opt/bitnami/scripts/redis /opt/bitnami/scripts/valkey; \
        do install -D quorate-entrypoint $folder/entrypoint.sh && cp quorate-entrypoint $folder/run.sh || exit; done \
    && cp quorate-entrypoint docker-entrypoint.sh
# A new volume takes the mode of its folder, and must be writable for any user that the service names.
RUN install -d -o quorate -g quorate -m 1777 /data /var/lib/redis-stack \
    && install -d -o 1001 -m 1777 /bitnami/redis/data /bitnami/valkey/data
VOLUME /data
WORKDIR /data
ENV QUORATE_HTTP_PORT=8379
EXPOSE 6379 8379 16379
# Failures do not count while a large directory is recovered.
HEALTHCHECK --interval=10s --timeout=5s --start-period=10m CMD ["quorate-healthcheck"]
ENTRYPOINT ["quorate-entrypoint"]
CMD ["redis-server"]
