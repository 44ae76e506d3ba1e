/**
 * HTTP requests and responses for front ends, independent of the server. Bodies can be streamed in both directions, and
 * only a stall ends a transfer. A request is not authenticated: the handler must check `headers` itself.
 */

/** A request's body. Call one method, once. The server discards what the handler does not read. */
export interface WebBody {
  /** A small body, which must arrive within seconds. Undefined if it is longer than `bytesMax`. */
  bytes(bytesMax: number): Promise<Uint8Array | undefined>
  /** A body of any size. Throws TIMEOUT if the sender stalls, and CANCELLED if it disconnects before the end. */
  stream(): AsyncIterable<Uint8Array>
  /** Frees a piece of `stream` without a garbage collection. It and all views of it must not be used again. */
  free?(piece: Uint8Array): void
}

export interface WebRequest {
  /** Upper case. The server omits the body of an answer to HEAD. */
  readonly method: string
  /** Of the URL, still encoded, without the query. */
  readonly path: string
  readonly query: URLSearchParams
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: WebBody
  /** The peer's IP address. */
  readonly from: string
  /** Of the peer's connection, such as `1.3`. */
  readonly tlsVersion?: string | undefined
  /** Aborts when the answer has been sent or the connection is lost. Release the request's resources then. */
  readonly signal: AbortSignal
}

export interface WebPage {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
}

/** A streamed answer. If `pieces` throws or ends early, the connection is destroyed, so the client sees the failure. */
export interface WebDownload {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly length: number
  /** The server has sent each piece before it asks for the next, so the buffers may be reused. */
  readonly pieces: AsyncIterable<Uint8Array>
}

/** One reader of a feed. */
export interface FeedReader {
  /** False if the reader is not keeping up. The event is then dropped, so each event must be self-contained. */
  send(event: string, json: string): boolean
  end(): void
}

/** Server-sent events. */
export interface WebFeed {
  readonly headers: Readonly<Record<string, string>>
  /** Called at most once. Returns the cleanup to run when the reader disconnects. */
  readonly open: (reader: FeedReader) => () => void
}

export type WebAnswer = WebPage | WebDownload | WebFeed

export type WebHandler = (request: WebRequest) => Promise<WebAnswer>

/** A request as it was sent, for a front end that verifies signatures over its bytes. */
export interface RawWebRequest extends Pick<WebRequest, 'method' | 'body' | 'from'> {
  /** Aborts if the request ends before its body is read and its answer is sent. It may outlive the request. */
  readonly signal: AbortSignal
  /** The path and query, still encoded. */
  readonly target: string
  /** Names and values in turn. Each character is one byte. */
  readonly rawHeaders: readonly string[]
  readonly isTls: boolean
  /** Such as `1.3`, if it is known. */
  readonly tlsVersion?: string | undefined
  /** Sends "100 Continue" if the client waits for it. Reading the body does so too. */
  proceed(): void
  /** Sets the function to call when the request ends. `isSent` is false if the client did not get the whole answer. */
  onEnd(listener: (isSent: boolean) => void): void
}

/** A download whose length is not known. */
export type WebStream = Omit<WebDownload, 'length'>

export type RawWebHandler = (request: RawWebRequest) => Promise<WebPage | WebDownload | WebStream>
