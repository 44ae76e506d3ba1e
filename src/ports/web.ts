/**
 * HTTP requests and responses for browser front ends, independent of the server. A request arrives complete, with its
 * body size limited by the server. It is not authenticated: the handler must check `headers` for its own origin.
 */

export interface WebRequest {
  /** Upper case. */
  readonly method: string
  /** Of the URL, still encoded, without the query. */
  readonly path: string
  readonly query: URLSearchParams
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  readonly body: Uint8Array
}

export interface WebPage {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | Uint8Array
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
  /** Called once. Returns the cleanup to run when the reader disconnects. */
  readonly open: (reader: FeedReader) => () => void
}

export type WebAnswer = WebPage | WebFeed

export type WebHandler = (request: WebRequest) => Promise<WebAnswer>
