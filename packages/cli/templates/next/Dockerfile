FROM node:26 AS dependencies
WORKDIR /app
COPY . .
RUN npm ci && npm run build && npm prune --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=dependencies /app .
RUN install -d -o node data .next/cache
VOLUME /app/data
USER node
# Troupe handles SIGTERM. Next.js would end the process before the node has stopped.
ENV HOST=0.0.0.0 NEXT_MANUAL_SIG_HANDLE=true
EXPOSE 7001 3000
# Not `npm start`, which would not forward SIGTERM.
CMD ["node", "node_modules/next/dist/bin/next", "start"]
