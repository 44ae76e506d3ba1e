# One image for every process of Holdfast. Build from the root of the repository:
#   docker build -f deploy/Dockerfile -t holdfast .
# Three stages: compile, install the runtime dependencies, and assemble the final image.
# All have the same label, so that intermediate images can be removed:
#   docker image prune --filter label=org.opencontainers.image.title=holdfast

FROM node:26-bookworm-slim AS build
LABEL org.opencontainers.image.title=holdfast
WORKDIR /src
COPY package.json package-lock.json .npmrc tsconfig.json ./
RUN npm ci --ignore-scripts
COPY proto proto
COPY src src
COPY tools tools
# The tests and benchmarks are not in the image; the compiler only needs the folders to be there.
RUN mkdir -p test bench && npm run build

FROM node:26-bookworm-slim AS packages
LABEL org.opencontainers.image.title=holdfast
WORKDIR /src
COPY package.json package-lock.json .npmrc ./
RUN npm ci --omit=dev --ignore-scripts

FROM node:26-bookworm-slim
LABEL org.opencontainers.image.title=holdfast
ENV NODE_ENV=production
WORKDIR /opt/holdfast
COPY --from=packages /src/node_modules node_modules
COPY --from=build /src/dist/src dist/src
COPY --from=build /src/dist/bundle dist/bundle
COPY bin bin
# For `holdfast help TOPIC`.
COPY docs docs
COPY proto proto
COPY package.json ./
COPY deploy/answers deploy/compose-certificates deploy/with-master-key /usr/local/bin/
# Runs as user 1000, by number, so that any base image will do. A fresh named volume on /data or /secrets belongs to it.
# /data is the default directory of `holdfast server` and of the commands in `docker exec`.
RUN mkdir /data /secrets && chown 1000:1000 /data /secrets && ln -s /data .holdfast && ln -s /opt/holdfast/bin/holdfast /usr/local/bin/holdfast && chmod +x bin/holdfast dist/src/main/cli.js
USER 1000:1000
VOLUME /data
ENTRYPOINT ["/usr/local/bin/holdfast"]
# S3 and the console.
EXPOSE 7480 7490
CMD ["server", "--init", "--single", "--data", "/data"]
