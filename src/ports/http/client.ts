/** HTTP requests with streamed responses. Nothing is interpreted: no redirect is followed, and no body is decoded. */

/** Names are in lower case. A value holds one byte in each character. */
export type HttpHeaders = Readonly<Record<string, string>>

export interface HttpRequest {
  readonly method: 'GET' | 'HEAD' | 'PUT' | 'POST' | 'DELETE'
  /** `http://HOST[:PORT]` or `https://HOST[:PORT]`. */
  readonly origin: string
  /** The path and query. They are sent as they are, even with `..` or `//`. */
  readonly target: string
  readonly headers: HttpHeaders
  readonly body?: readonly Uint8Array[] | undefined
}

/** The caller must read the body or discard it. */
export interface HttpResponse {
  readonly status: number
  readonly headers: HttpHeaders
  /** It can be read once, and throws UNAVAILABLE if it is cut short. Leaving the loop discards the rest. */
  readonly body: AsyncIterable<Uint8Array>
  discard(): void
}

export interface HttpClient {
  /**
   * Rejects with UNAVAILABLE, TIMEOUT, TLS_FAILED or the signal's reason. The outcome is `definite` if no connection was
   * made. The signal also ends the body.
   */
  send(request: HttpRequest, signal: AbortSignal): Promise<HttpResponse>
  /** Closes the connections. */
  close(): void
}

export interface HttpClientOptions {
  /** PEM text. Undefined: the system's CAs. */
  readonly ca?: string | undefined
  /** A request fails with TIMEOUT when it has waited this long for the server without moving a byte. */
  readonly stallMs: number
}

export type OpenHttpClient = (options: HttpClientOptions) => HttpClient
