FROM node:22-slim
WORKDIR /app
ENV NODE_ENV=production
COPY . .
# The lock file selects the package manager: pnpm, Yarn 1, a later Yarn, or npm. Node.js 25 and later lack corepack.
# Its caches go into a temporary folder, which stays out of the image.
RUN set -e; cache=$(mktemp -d); \
  export npm_config_cache="$cache/npm" XDG_CACHE_HOME="$cache" XDG_DATA_HOME="$cache" TMPDIR="$cache"; \
  command -v corepack >/dev/null || corepack() { npx --yes corepack "$@"; }; \
  if [ -f pnpm-lock.yaml ]; then corepack pnpm install --frozen-lockfile --prod; \
  elif grep -qs 'yarn lockfile v1' yarn.lock; then corepack yarn install --frozen-lockfile --production; \
  elif [ -f yarn.lock ]; then YARN_NODE_LINKER=node-modules corepack yarn workspaces focus --all --production; \
  else npm ci --omit=dev; fi; \
  rm -rf "$cache"
USER 1000
EXPOSE 7070 2551
ENV TROUPE_CLUSTER_PORT=2551
# Serves HTTP on IPv6 and IPv4.
ENV TROUPE_HOST=::
# Not through npm, so that SIGTERM reaches the node and it leaves gracefully.
CMD ["node_modules/.bin/troupe", "start", "app.ts"]
