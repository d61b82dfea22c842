/** The two stream types, with etcd's names. */
export const streamTypes = {
  /** MsgApp only. Appends are most of the traffic, and other messages must not wait behind them. */
  append: { name: "stream MsgApp v2", queueName: "streamMsgAppV2", path: "/raft/stream/msgapp" },
  message: { name: "stream Message", queueName: "streamMsg", path: "/raft/stream/message" },
} as const;

export type StreamType = keyof typeof streamTypes;
