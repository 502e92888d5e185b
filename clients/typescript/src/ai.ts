// The entry for Vercel's AI SDK (docs/ai-sdk.md). Start reading at `ai/history.ts`.

export { durable } from "./ai/durable.js";
export { type Turn, chatHandler } from "./ai/handler.js";
export { type ChatView, RoomChatTransport } from "./ai/transport.js";
