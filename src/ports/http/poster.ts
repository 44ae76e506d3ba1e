/** Outgoing HTTP requests to one address. */

export interface HttpTarget {
  /** http or https. A user name and password in it are sent as basic authentication. */
  readonly url: string
  /** PEM text. Undefined: the system's CAs. */
  readonly ca?: string | undefined
}

export interface HttpPoster {
  /**
   * Resolves to the status of the response. It follows no redirect. Before that, `onAnswer` gets the start of the body.
   * It rejects with UNAVAILABLE, or when the signal aborts. No message holds the URL's credentials, path or query.
   */
  post(
    headers: Readonly<Record<string, string>>,
    body: Uint8Array,
    signal: AbortSignal,
    onAnswer?: (text: string) => void,
  ): Promise<number>
  /** Words that name the proxy at the end of a message. Empty or absent for a direct connection. */
  readonly via?: string
  /** Closes the connections. */
  close(): void
}

export type OpenPoster = (target: HttpTarget) => HttpPoster
