FROM node:26 AS dependencies
WORKDIR /app
COPY . .
RUN npm ci && npm run build && npm prune --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=dependencies /app .
RUN install -d -o node data
VOLUME /app/data
USER node
ENV HOST=0.0.0.0
EXPOSE 7001 8080
# Not `npm start`, which would not forward SIGTERM.
CMD ["node", "src/main.ts"]
