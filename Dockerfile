# Sluice in a container: `sluiced`, `sluice-gateway`, `sluice`, `sluice-video`, `fabric-perf` and the example lambdas.
#
#   docker build -t localhost/sluice .
#   docker run --rm -p 127.0.0.1:8080:8080 -v sluice:/var/lib/sluice localhost/sluice \
#       sluice up --data /var/lib/sluice --http 0.0.0.0:8080 --grpc 0.0.0.0:8081 --insecure
#
# A cluster: deploy/compose (one machine) or deploy/k8s (Kubernetes).

# Debian has no GCC 16. To use your own, name an image that has it in /opt/gcc, laid out as by scripts/compiler.
ARG COMPILER=compiler
FROM mambaorg/micromamba:2 AS compiler
USER root
COPY scripts/compiler /usr/local/bin/
RUN compiler /opt/gcc

FROM $COMPILER AS gcc

FROM debian:bookworm-slim AS build
WORKDIR /src
# The packages are the project's own list; they change seldom, so this layer is kept.
COPY scripts/deps scripts/packages.txt scripts/
RUN scripts/deps build && rm -rf /var/lib/apt/lists/*
COPY --from=gcc /opt/gcc/ /opt/gcc/
COPY . .
# The context has no .git: pass --build-arg SLUICE_COMMIT="$(scripts/version --commit)".
ARG SLUICE_COMMIT
RUN PATH=/opt/gcc/commands:$PATH make -j"$(nproc)" BUILD=/build MODE=lto CFLAGS=-g0 CXXFLAGS=-g0 install DESTDIR=/stage \
    && strip /stage/usr/local/bin/* /stage/usr/local/lib/libsluice.so.*.*

FROM debian:bookworm-slim
# Besides the programs' libraries: curl and jq for health checks and the chart's Jobs, gcc and libc6-dev for lambdas in C,
# and NumPy and PyAV for lambdas in Python. Installing python3 also writes the .pyc files, which a read-only container cannot.
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        ca-certificates \
        curl \
        gcc \
        ibverbs-providers \
        jq \
        libabsl20220623 \
        libavcodec59 \
        libavformat59 \
        libavutil57 \
        libc6-dev \
        libcsv3 \
        libcurl4 \
        libfuse3-3 \
        libgnutls30 \
        libgrpc29 \
        libibverbs1 \
        libinih1 \
        libisal2 \
        libjansson4 \
        libjpeg62-turbo \
        libmicrohttpd12 \
        libmosquitto1 \
        libprotobuf-c1 \
        libpython3.11 \
        librdmacm1 \
        libre2-9 \
        librocksdb7.8 \
        libseccomp2 \
        libsnappy1v5 \
        libssl3 \
        libstdc++6 \
        libswscale6 \
        libyaml-0-2 \
        libzip4 \
        libzstd1 \
        python3 \
        python3-av \
        python3-numpy \
        tzdata \
        zlib1g \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --system --gid 10001 sluice \
    && useradd --system --uid 10001 --gid 10001 --home-dir /var/lib/sluice --shell /usr/sbin/nologin sluice \
    && install -d -o sluice -g sluice -m 0750 /var/lib/sluice /var/lib/sluice-state /var/lib/sluice-backups
COPY --from=build /stage/usr/local/ /usr/local/
# C++ lambdas that GCC 16 has built need its runtime library.
COPY --from=gcc /opt/gcc/lib/libstdc++.so.6 /usr/local/lib/
RUN ldconfig
USER 10001:10001
WORKDIR /var/lib/sluice
VOLUME /var/lib/sluice
# Fabric between nodes, health of a node, HTTP and gRPC of a gateway.
EXPOSE 7000 7080 8080 8081
CMD ["sluice", "--help"]
