FROM node:22-slim
WORKDIR /app
ENV NODE_ENV=production
COPY . .
RUN npm ci --omit=dev
USER 1000
EXPOSE 7070 2551
ENV TROUPE_CLUSTER_PORT=2551
# Serves HTTP on IPv6 and IPv4.
ENV TROUPE_HOST=::
# Not through npm, so that SIGTERM reaches the node and it leaves gracefully.
CMD ["node_modules/.bin/troupe", "start", "app.ts"]
