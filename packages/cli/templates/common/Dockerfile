FROM node:26 AS dependencies
WORKDIR /app
COPY . .
RUN npm ci --omit=dev

FROM node:26-slim
WORKDIR /app
COPY --from=dependencies /app .
RUN install -d -o node data
VOLUME /app/data
USER node
# README.md has the settings for a published port.
ENV CONSOLE_PORT=8080
EXPOSE 7001 8080
# Not `npm start`, which would not forward SIGTERM.
CMD ["node", "src/main.ts"]
