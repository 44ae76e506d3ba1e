/** Passes a stream through, and calls `count` for each piece that its reader has dealt with. */

export async function* counted<T>(pieces: AsyncIterable<T>, count: (piece: T) => unknown): AsyncGenerator<T> {
  for await (const piece of pieces) {
    yield piece
    count(piece)
  }
}
