# Builds Keel's image from a clone: see docs/guides/docker.md.
ARG BASE=debian:12-slim

FROM ${BASE} AS build
# A compiler cache from the host has hits only if the sources have the same path as there.
ARG SOURCE=/src/keel
WORKDIR ${SOURCE}
COPY . .
RUN bash run build keeld keelctl keel-sandbox
# These are the same files as in the image of `./run release`: the programs, their libraries and BusyBox.
RUN apt-get update \
 && python3 -B -m scripts.packaging.image /image.tar \
 && mkdir /image \
 && tar --extract --numeric-owner --file /image.tar --directory /image

FROM scratch
COPY --from=build /image /
ENV PATH=/usr/local/bin:/usr/bin
USER 65532:65532
WORKDIR /var/lib/keel
EXPOSE 2379 2380
HEALTHCHECK --interval=5s --timeout=10s --start-period=60s \
  CMD ["keelctl", "--endpoints=127.0.0.1:2379", "endpoint", "health"]
CMD ["/usr/bin/keeld"]
