/**
 * How long a gateway waits for a client that reads slowly (docs/operating/s3.md#slow-clients).
 *
 * A client's kernel, its libraries and a proxy all buffer, and ask for more only when much of a buffer is free. A steady
 * reader is therefore silent for as long as it needs to read what it has already received.
 */

/** Less than a client at 8 kB/s reads within a stall timeout of 30 s. */
const bytesPerStall = 200_000
/** Linux reopens a receive window of 32 MiB after 2 MiB, and wakes a proxy after a third of its send buffer of 4 MiB. */
const bufferedBytesMax = 4 * 1024 * 1024

/** How long a client that has received `bytes` may accept nothing more. */
export function readerTimeoutMs(stallMs: number, bytes: number): number {
  return stallMs * (1 + Math.min(bytes, bufferedBytesMax) / bytesPerStall)
}
