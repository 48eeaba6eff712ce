# From the repository's root: docker build -f deploy/kubernetes/image/Dockerfile -t localhost/thalweg:0.1.0 .
# build.sh makes the same image from a binary, without Docker.
FROM rust:1.100.1-trixie AS build
WORKDIR /source
COPY . .
RUN make build PROFILE=release PORTABLE=yes INSTALL_PACKAGES=yes CARGO_TARGET_DIR=target \
 && deploy/kubernetes/image/root.sh target/release/thalweg /image

FROM scratch
COPY --from=build /image /
USER 65532:65532
ENV PATH=/usr/bin HOME=/tmp
WORKDIR /tmp
ENTRYPOINT ["/usr/bin/thalweg"]
