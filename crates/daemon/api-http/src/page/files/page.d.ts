// The types that the page's scripts share in their JSDoc comments. This file is for `tsc`; it is not served.

// ---- The node's JSON, as the Rust files in the parent folder serialize it. ../tests compares the two.

/** A reason of the node (error.rs), or `silent` if it did not answer. */
type Why =
  | 'login' | 'ended' | 'https' | 'forbidden' | 'wrong' | 'gone' | 'picture' | 'changed' | 'away' | 'busy' | 'full'
  | 'unknown' | 'silent';
type Failure = { why?: Why; line?: string };

type Kind = 'picture' | 'video' | 'other';
/** `arrived`: what a camera's tile shows instead of `time`, which has no zone then. */
type StoredFile = { key: string; size: number; revision: number; time: string | null; is_dated: boolean; kind: Kind; arrived?: string };
type Timed = { time: string | null };
type Entry = StoredFile | { folder: string };
type Day = { first: StoredFile; noon: StoredFile; last: StoredFile; count?: number };
/** Where the next call continues; `null` after the last one. */
type Next = string | null;

type BucketSize = { files: number; bytes: number; next?: Next };
interface Bucket {
  name: string;
  size: BucketSize | null;
  keep_s: number | null;
  max_bytes: number | null;
  deletes_oldest: boolean;
}

type Trash = { name: string; keep_s: number; files: number; bytes: number };
interface TrashEntry {
  bucket: string;
  id: string;
  key: string;
  size: number;
  kind: Kind;
  deleted_ms: number | null;
  by: string;
  may_restore: boolean;
  rules_warning: string | null;
}

interface Alert {
  alert: string;
  subject: string;
  severity: string;
  stops_uploads: boolean;
  message: string;
  advice: string;
  since_ms: number | null;
}
type Board = { name: string; is_here: boolean; address: string | null };
/** An access key for one folder learns only the state. */
interface BoardDetails extends Board {
  state: 'up' | 'down' | 'unresponsive';
  role?: 'leader' | 'voter' | 'learner';
  since_ms?: number | null;
  holds_address?: boolean;
  announces_name?: boolean;
  readings?: Readings | null;
}
interface Readings {
  version: string;
  free_bytes: number;
  spare_bytes: number;
  full_in_s: number | null;
  disk_bytes: number | null;
  uptime_s: number | null;
  sync_p99_us: number | null;
  refill?: Refill;
}
interface Refill {
  fetched: number;
  total: number;
  left_s: number | null;
}
interface Details {
  boards: BoardDetails[];
  shared_address: string | null;
  shared_name: string | null;
  backup_age_s: number | null;
  mirrors: { name: string; is_running: boolean; behind_s: number; missed: number }[];
  unchecked: string[];
}
interface ClusterState {
  boards: (Board & { is_up: boolean })[];
  room: { board: string; spare_bytes: number; is_certain: boolean };
  alerts: Alert[];
  viewer: { name: string; prefix: string; may_delete: boolean; may_keep: boolean; may_upload: boolean };
  details?: Details;
  pass: string | null;
}

/** The response of each call, by its path. */
interface Responses {
  '/-/state': ClusterState;
  '/-/buckets': Bucket[];
  '/-/bucket-size': BucketSize;
  '/-/cameras': {
    /** `wrong_clock`: the time under which the newest picture is listed, while the camera's clock is wrong. */
    cameras: { folder: string; newest: StoredFile; wrong_clock?: Timed }[];
    registered: { name: string; folder: string }[];
    deleting: string[];
    is_indexing?: boolean;
    next: Next;
  };
  '/-/days': {
    days: Day[];
    files: StoredFile[];
    folders: string[];
    wrong_clock?: Timed;
    has_more_folders?: boolean;
    is_indexing?: boolean;
    next: Next;
  };
  '/-/day': { entries: Entry[]; before?: StoredFile; after?: StoredFile; wrong_clock?: Timed; next: Next };
  '/-/hours': (StoredFile | null)[];
  '/-/folder': { entries: Entry[]; next: Next };
  '/-/file': {
    file: StoredFile;
    folder: string;
    has_day: boolean;
    earlier: StoredFile | null;
    later: StoredFile | null;
    trash_s: number;
  };
  '/-/trashes': Trash[];
  '/-/trash': { entries: TrashEntry[]; next: Next };
  '/-/move-to-trash': null;
  '/-/restore': { key: string };
  '/-/restore-folder': { restored: number; renamed: number; moved: number; failures: string[]; next: Next };
  '/-/download-size': { files: number; bytes: number };
  '/-/share': { token: string; until_s: number };
  '/-/album': { album: string };
  '/-/prepare-move': { key: string; hash: string; is_new: boolean };
  '/-/move': { key: string };
  '/-/kept': { key: string | null };
  '/-/keep': { key: string };
  '/-/upload': { key: string; is_new: boolean };
  '/-/prepare-upload': null;
  '/-/delete': null;
  '/-/login': unknown;
  '/-/logout': { is_everywhere: boolean };
}

// ---- The page's own.

type Query = Record<string, string | string[] | number | null | undefined>;

/** `isOptional`: the page works without the answer, so a timeout says nothing about the connection. */
type CallOptions = { headers?: HeadersInit; timeout?: number; priority?: RequestPriority; isOptional?: boolean };
type Call = <P extends keyof Responses>(method: 'GET' | 'POST', path: P, query?: Query, options?: CallOptions) => Promise<Responses[P]>;

type Leaf = Node | string | false | null | undefined;
/** What `el` accepts as a child. It flattens two levels of arrays. */
type Child = Leaf | (Leaf | Leaf[])[];
type Attributes = Record<string, string | number | boolean | null | undefined | EventListener>;

/** What is shown for one URL. main.js owns it; a view fills `root` and may set the optional fields. */
interface View {
  root: HTMLElement;
  address: string;
  title: string;
  scroll: number;
  focus: HTMLElement | null;
  /** Images that were still loading when the view was left, with their URLs. */
  stopped: [HTMLImageElement, string][];
  setTitle(title: string): void;
  /** Changes the URL of the view, without a step in the history. */
  setUrl(address: string): void;
  scrolled?(): void;
  keys?: Record<string, (() => void) | undefined>;
  /** Catches up with the node. `isReturn`: it has been out of sight, so anything may have changed. */
  refresh?(isReturn?: boolean): void;
  /** The file that the viewer shows. The next view gets it as `reached`, and scrolls to it. */
  shownKey?: string;
  reached?: string;
  leave?(): void;
  /** Where the user is in this view. After a reload, the view gets that as `wantedPlace`. */
  place?(): Place | undefined;
  wantedPlace?: Place;
}
/** A row of a list, with its position there and on the screen; or the file in the viewer. */
type Place = { id: string; index?: number; top?: number; isPlaying?: boolean };
type Go = (address: string, options?: { isBeside?: boolean }) => void;
type Routes = { go: Go; originWith(key: string): string | undefined };

/** A heading and whatever else stands above some rows. The last element gets the rows. */
type Group = { id: string; render(): HTMLElement[] };
/** It is rendered again only if its version changes. */
type Row = { id: string; version: string | number; group: Group; render(): HTMLElement };
type ListPage = { rows: Row[]; next: Next };
interface ListSource {
  moreLabel: string;
  read(from?: Next): Promise<ListPage>;
  /** Whether a position is at `end`, or further down the list. */
  hasReached(position: string, end: string): boolean;
  /** What stands below the complete list. */
  end?(isEmpty: boolean): Child;
}

/** The first file of each hour of a day, and the first one after the day. */
type Hours = { firsts: (StoredFile | undefined)[]; after: StoredFile | null };
/** Files in the order of time, and their neighbours. */
type Reel = { files: StoredFile[]; before: StoredFile | null; after: StoredFile | null; until?: Date; isHour?: boolean };
interface PlayerOwner {
  changed(): void;
  /** The owner shows the file sharp. `placeholder`: the URL of the best copy that has arrived. */
  rested(placeholder: string): void;
  /** The reel has been played, but the day goes on. */
  ranOut(): void;
}

type FileVersion = { key: string; revision: number };
/** What became of a request that changes something; outcome.js explains the states. */
type Outcome<T> = { state: 'done'; result: T } | Unsuccessful;
type Unsuccessful = { state: 'refused' | 'not-executed' | 'unknown'; error: import('./api.js').ApiError };
/** The part of a change that concerns one file. */
interface Step {
  /** Equal for steps that do the same. */
  id: string;
  key: string;
  /** Resolves to the file's new key. `isInDoubt`: an earlier attempt may have taken effect. */
  send(isInDoubt: boolean): Promise<string>;
  /** The step that takes this one back, and does no harm if this one has had no effect. */
  inverse?(): Step | undefined;
  onOutcome?(outcome: Outcome<string>): void;
  outcome?: Outcome<string>;
}
interface Change {
  verb: 'Deleted' | 'Moved' | 'Moved back' | 'Kept' | 'Restored';
  steps: Step[];
  /** It is about the one file that is shown, and needs a message only for a failure or for *Undo*. */
  isSingle?: boolean;
  isStopped?(): boolean;
  /** For a change that is itself an *Undo*: what that button does if steps are left. */
  retry?(): void;
  /** These get the new keys, once all steps are done or taken back. */
  onDone?(keys: string[]): void;
  onUndone?(keys: string[]): void;
}

/** A camera or an album on the start page. */
type Tile = { folder: string; title: string; newest?: StoredFile; camera?: string; wrong_clock?: Timed };
type AlbumIndex = { cameras: Tile[]; albums: Tile[]; deleting: string[]; isIndexing: boolean };

interface UploadJob {
  file: File;
  album: string;
  key: string;
  row: HTMLElement;
  status: HTMLElement;
  state: 'waiting' | 'sending' | 'stored' | 'failed' | 'cancelled' | 'unknown';
  sent: number;
  /** An attempt may have stored the file. */
  isInDoubt: boolean;
  stop?: AbortController;
  request?: XMLHttpRequest;
}

/** The `detail` of each event between the page's modules. */
interface EventDetails {
  answered: null;
  refused: import('./api.js').ApiError;
  /** The login is over. Every module drops what it shows. */
  ended: null;
  /** Another tab has logged in with another access key. */
  'other-login': null;
  /** A picture has come from the node, and not from the browser's cache. */
  picture: null;
  /** The key of a file that was deleted or moved. */
  removed: string;
  state: null;
  /** This page has added files, or brought them back. */
  changed: null;
}
interface PageEvents {
  addEventListener<T extends keyof EventDetails>(
    type: T,
    listener: (event: CustomEvent<EventDetails[T]>) => void,
    options?: AddEventListenerOptions,
  ): void;
  dispatchEvent(event: Event): boolean;
}
