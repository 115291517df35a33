FROM node:26 AS dependencies
WORKDIR /app
COPY . .
RUN npm ci --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=dependencies /app .
USER node
# The console listens on all interfaces once CONSOLE_TOKEN is set.
ENV CONSOLE_HOST=0.0.0.0 CONSOLE_PORT=8080
EXPOSE 8080
# Not `npm start`, which would not forward SIGTERM.
CMD ["node", "src/main.ts"]
