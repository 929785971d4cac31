// Types of the timeline's input events and of the page's data model. This file is used only for type checking.

/** Times are microseconds since the start of the timeline. Events may be in any order; `null` means absent. */
interface Timed {
  at_us: number;
  end_us?: number;
  node?: number;
}

/** A request and its response. Without `end_us`, the request is still in flight. */
export interface Exchange extends Timed {
  client: string;
  api: string;
  version?: number;
  connection?: number;
  group?: string;
  transaction?: string;
  /** Kafka's name of the first error in the response. */
  error?: string;
  /** Why there was no response. */
  closed?: string;
  facts?: Record<string, number | string>;
  partitions?: {
    topic: string;
    partition?: number;
    offset?: number;
    records?: number;
    high_watermark?: number;
    error?: string;
  }[];
  partitions_left_out?: number;
  steps?: { at_us: number; text: string }[];
  /** Set for an operation from a history: its number there, and descriptions of its request and response. */
  number?: number;
  asked?: string;
  answered?: string;
}

/** The fields of a line, by its `kind`. */
export interface Kinds {
  /** Multiple `timeline` events are merged into one. */
  timeline: { title?: string; unix_ms?: number; end_us?: number; requests_left_out?: number; changes_left_out?: number };
  history: { operations_left_out: number; changes_left_out: number; anomalies_left_out: number };
  request: Exchange;
  /**
   * A node's report of its own leadership, repeated when the ISR changes. Without `epoch`, the leadership was inferred
   * from acknowledged writes.
   */
  leader: Timed & { topic: string; partition: number; leads: boolean; epoch?: number; in_sync?: number[] };
  node: Timed & { state: "running" | "frozen" | "down" | "removed"; text: string };
  /** A rebalance of a classic group has completed with these members. */
  members: Timed & { group: string; generation: number; members: { id: string; client?: string }[] };
  /** In the newer group protocols, members join and leave individually, and a new epoch starts a rebalance. */
  member: Timed & { group: string; id: string; client?: string; present: boolean };
  group_epoch: Timed & { group: string; epoch: number };
  transaction: Timed & { transaction: string; state: string; producer_id: number; producer_epoch: number };
  /** A change to the Schema Registry. An empty subject stands for the default context. */
  schema: Timed & { subject: string; change: string; version?: number; id?: number };
  /** A fault that lasts has `end_us`. */
  fault: Timed & { text: string; nodes?: number[] };
  mark: Timed & { text: string };
  log: Timed & { level: string; text: string };
  failure: Timed & { text: string; details?: string };
  anomaly: Timed & { rule: string; meaning: string; text: string; proof: Exchange[] };
}

export type Fact = [name: string, value: string | number | undefined];

/** A moment or a span on the page. */
export interface Item {
  from: number;
  to: number;
  /** Overrides the time under which the event list shows the item. */
  listedAt?: number;
  /** The name of a CSS custom property, without the leading dashes. */
  colour: string;
  title: string;
  /** The text shown in the lane. Defaults to the title. */
  label?: string;
  text?: string;
  facts?: Fact[];
  /** The items that this item aggregates, or the evidence for an anomaly. */
  parts?: () => Item[];
  request?: Exchange;
  node?: number;
  topic?: string;
  client?: string;
  group?: string;
  transaction?: string;
  subject?: string;
}

/** Items of one kind within a lane, distributed over rows to reduce overlap. */
export interface Track {
  name: string;
  items: Item[];
  rows: Item[][];
  hasLabels: boolean;
  top: number;
  rowHeight: number;
}

export interface Lane {
  section: string;
  name: string;
  tracks: Track[];
  node?: number;
  top: number;
  height: number;
}

/** The requests of one topic. A request that names several topics belongs to each. */
export interface TopicActivity {
  name: string;
  writes: Item[];
  reads: Item[];
  errors: Item[];
}

export interface Filter {
  topic: string;
  group: string;
  client: string;
  search: string;
  errors: boolean;
}
