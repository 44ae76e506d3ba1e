/**
 * The words users of the SDK program against: options, results and the `Store` itself (a contract with users).
 *
 * Invariants: every call takes an AbortSignal and a time limit; every failure is a StoreError; sizes are bytes, times are
 * milliseconds since 1970 UTC unless the name says otherwise.
 */

import type { Admin } from './admin-types.ts'
import type { CallLimits } from './call-limits.ts'
import type { ByteRange } from '../../core/object/range.ts'
import type { ParkReason, RepairClass, ReplicaState, WriteConcern } from '../../model/states.ts'

export type { ByteRange } from '../../core/object/range.ts'
export type { WriteConcern } from '../../model/states.ts'
export type { CallLimits }

/** A source that fills buffers it is given; the cheapest body, for it copies nothing. */
export interface FillSource {
  /** Writes the next bytes to the start of `into`; resolves to their number, 0 at the end. */
  fill(into: Uint8Array): Promise<number>
}

/** What `getReader` of a web stream gives, as far as it is used here. */
export interface WebReader {
  read(): Promise<{ done: boolean; value?: Uint8Array | ArrayBuffer | undefined }>
  cancel(reason?: unknown): Promise<void>
  releaseLock(): void
}

/** A web ReadableStream of bytes. */
export interface WebStream {
  getReader(): WebReader
}

/** A web Blob or File. */
export interface BlobLike {
  readonly size: number
  stream(): WebStream
}

/** A body that is read once. Node's Readable is an AsyncIterable. */
export type StreamBody = AsyncIterable<Uint8Array | string> | Iterable<Uint8Array | string> | WebStream | FillSource

/** What a put reads from its start to its end. */
type Content = Uint8Array | string | BlobLike | StreamBody

/**
 * A body to store. Bytes, text, blobs and functions can be read again, so a put that lost its lease starts over by
 * itself; streams are read once, and belong to the put from the call on: they are closed when it is over, also when it fails before it has
 * read anything.
 *
 * Bytes are sent from where they are: they must not be changed before the call settles. With `quorum` and `one` copies that are late
 * are still sent for up to two seconds after that; what changes meanwhile is refused by its checksum, and repair makes that copy anew.
 * Write with `all` where memory is used again at once.
 */
export type Body = Content | (() => Content)

/** Conditions on the version being replaced or deleted; CONDITION_FAILED when they do not hold. */
export interface Conditions {
  /** The key must not exist. */
  readonly ifAbsent?: boolean | undefined
  /** The key must exist with this etag or this version. */
  readonly ifMatch?: string | number | undefined
}

export interface PutOptions extends CallLimits, Conditions {
  /** Copies of each chunk, 1 to 8. Default 3. */
  readonly replicas?: number | undefined
  /** When the write is acknowledged. Default quorum. */
  readonly write?: WriteConcern | undefined
  /** MIME type. Default application/octet-stream. */
  readonly contentType?: string | undefined
  /** The user's own metadata, at most 8 KiB. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** Size when it is known: a body of another size is refused. */
  readonly size?: number | undefined
  /** Called with the bytes that are safely stored so far. When it throws, or rejects before all are, the put is given up. */
  readonly onProgress?: ((bytes: number) => unknown) | undefined
}

export interface GetOptions extends CallLimits {
  /** First and last byte wanted, inclusive. */
  readonly range?: ByteRange | undefined
}

/** One version of an object. */
export interface ObjectEntry {
  readonly bucket: string
  readonly key: string
  readonly size: number
  /** 16 hex digits, from the content. */
  readonly etag: string
  /** Rises with every change of the key. */
  readonly version: number
  readonly modifiedMs: number
  readonly contentType: string
  /** Number of chunks. */
  readonly chunks: number
}

/** What a put or a copy answers. */
export interface PutResult extends ObjectEntry {
  /** Least number of durable copies over the chunks; not there when no new chunk was stored. */
  readonly durable?: number
  /**
   * The fewest zones that held one of its chunks at the commit. With 1, a failure of that zone loses the object until repair
   * has copied it. Absent when no new chunk was stored, or the meta leader runs version 0.2.
   */
  readonly zones?: number
}

/** What identifies content: two objects with the same one have the same bytes. */
export interface ContentTag {
  readonly size: number
  /** 16 hex digits. */
  readonly etag: string
}

/** An entry of a list without a delimiter: an object. */
export interface FlatListEntry extends ObjectEntry {
  readonly isPrefix: false
}

/** An entry of a list: an object, or with a delimiter a common prefix of several. */
export type ListEntry = FlatListEntry | { readonly isPrefix: true; readonly bucket: string; readonly key: string }

export interface ListOptions extends CallLimits {
  readonly prefix?: string | undefined
  /** Only keys after this one. */
  readonly after?: string | undefined
  /** Folds keys into one prefix entry for all that are the same up to the next delimiter: "/", or any other text of at most 8 bytes. */
  readonly delimiter?: string | undefined
  /** The list ends with CHANGED when its rest would be of another moment than its beginning. */
  readonly consistent?: boolean | undefined
}

/** Options of a list without a delimiter: it has objects only. */
export interface FlatListOptions extends ListOptions {
  readonly delimiter?: undefined
}

export interface BucketEntry {
  readonly name: string
  readonly createdMs: number
  readonly objects: number
  readonly bytes: number
}

export interface ReplicaEntry {
  readonly node: string
  readonly disk: number
  readonly state: ReplicaState
}

export interface ChunkEntry {
  /** 16 hex digits. */
  readonly id: string
  readonly size: number
  /** 16 hex digits. */
  readonly root: string
  readonly replicas: readonly ReplicaEntry[]
}

/** An object with its metadata and the places of its chunks. */
export interface ObjectDetails extends Omit<ObjectEntry, 'chunks'> {
  readonly metadata: Readonly<Record<string, string>>
  readonly chunks: readonly ChunkEntry[]
}

export interface ChunkDetails extends ChunkEntry {
  /** Copies wanted. */
  readonly copies: number
  /** Objects that refer to it. */
  readonly references: number
  readonly pinned: boolean
}

export interface StreamOptions {
  /**
   * Each piece is the reader's only until it asks for the next one: its memory is used again then. Saves most of what large reads
   * cost the garbage collector; for readers that write pieces away before they go on.
   */
  readonly lend?: boolean | undefined
}

/** An opened object: its record, and its bytes, each verified before it is given out. */
export interface StoredObject extends ObjectEntry {
  readonly metadata: Readonly<Record<string, string>>
  /** Bytes that `stream` will give: the size, or the length of the range. */
  readonly length: number
  /** The bytes in order, read ahead in bounded memory. Leaving the loop stops the read. Can be called again. */
  stream(options?: StreamOptions): AsyncGenerator<Uint8Array, void, void>
  /** All bytes at once. */
  bytes(): Promise<Uint8Array>
  /** All bytes as UTF-8 text. */
  text(): Promise<string>
}

/** One operation of an atomic commit. */
export type CommitOperation =
  | {
      readonly put: { readonly bucket: string; readonly key: string; readonly body: Body } & Omit<
        PutOptions,
        keyof CallLimits
      >
    }
  | { readonly delete: { readonly bucket: string; readonly key: string } & Pick<Conditions, 'ifMatch'> }
  | {
      readonly copy: {
        readonly fromBucket: string
        readonly fromKey: string
        readonly bucket: string
        readonly key: string
      } & Conditions
    }

export interface ChunkPutOptions extends CallLimits {
  readonly replicas?: number | undefined
  readonly write?: WriteConcern | undefined
}

export interface Chunks {
  /** Stores one chunk of 1 byte to 8 MiB, pinned until `rm`; resolves to its id. */
  put(bytes: Uint8Array, options?: ChunkPutOptions): Promise<string>
  /** Its bytes, verified. Where it is comes from the last ten seconds: one that was just removed elsewhere may still be read. */
  get(id: string, options?: GetOptions): Promise<Uint8Array>
  stat(id: string, options?: CallLimits): Promise<ChunkDetails>
  /** What its copies are worth, and what is done about it. Asks the leader. */
  why(id: string, options?: CallLimits): Promise<ChunkExplained>
  /** Drops the pin. CONDITION_FAILED while objects refer to the chunk. */
  rm(id: string, options?: CallLimits): Promise<void>
}

export interface ChunkExplained extends Omit<ChunkDetails, 'replicas'> {
  readonly replicas: readonly (ReplicaEntry & {
    /** It counts as a copy now. */
    readonly counts: boolean
    /** Why, in a few words. */
    readonly reason: string
  })[]
  /** none, lost (no copy counts now), or the class that it is repaired in. */
  readonly need: 'none' | 'lost' | RepairClass
  readonly state: 'idle' | 'waiting' | 'ready' | 'running' | 'parked'
  /** Why it is parked; null when it is not. */
  readonly parked: ParkReason | null
  /** One line for people. */
  readonly summary: string
  /** Chunks that are copied before it, about. */
  readonly ahead: number
  readonly readyInMs: number
  /** Failed copies since it became short, and what the last one failed with. */
  readonly attempts: number
  readonly lastError: string | null
  /** Its repair is held, by a pause for example, until then at the latest; null when it is not. */
  readonly heldUntilMs: number | null
}

export interface Buckets {
  create(name: string, options?: CallLimits): Promise<BucketEntry>
  /** CONDITION_FAILED while it has objects. */
  delete(name: string, options?: CallLimits): Promise<void>
  list(options?: CallLimits): Promise<BucketEntry[]>
}

/** A connection to one cluster. */
export interface Store {
  put(bucket: string, key: string, body: Body, options?: PutOptions): Promise<PutResult>
  get(bucket: string, key: string, options?: GetOptions): Promise<StoredObject>
  stat(bucket: string, key: string, options?: CallLimits): Promise<ObjectDetails>
  delete(bucket: string, key: string, options?: CallLimits & Pick<Conditions, 'ifMatch'>): Promise<void>
  /**
   * The objects as they are when the first one is asked for, in byte order of their keys, whatever is put and deleted meanwhile. When
   * another meta node takes over, after a pause of a minute and after ten minutes in all the rest is as it is then, unless
   * `consistent` is asked for.
   */
  list(bucket: string, options?: FlatListOptions): AsyncGenerator<FlatListEntry, void, void>
  list(bucket: string, options: ListOptions): AsyncGenerator<ListEntry, void, void>
  /** Copies by reference: no byte moves. */
  copy(
    from: { readonly bucket: string; readonly key: string },
    to: { readonly bucket: string; readonly key: string },
    options?: CallLimits & Conditions,
  ): Promise<PutResult>
  /** What a put of these bytes by this client would answer as their etag; nothing is sent. */
  contentTag(body: Body, options?: CallLimits): Promise<ContentTag>
  /**
   * All operations or none; at most 128, no key twice, and 512 new chunks together (2 GiB). A result for each, in order; undefined for
   * a delete.
   */
  commit(operations: readonly CommitOperation[], options?: CallLimits): Promise<(PutResult | undefined)[]>
  readonly buckets: Buckets
  readonly chunks: Chunks
  readonly admin: Admin
  /** Lets stragglers finish (2 s at most), gives the writer lease back and closes every connection. */
  close(): Promise<void>
}
