/** Advice about a failed disk. The caller cannot know whether the disk holds the only copy of a chunk. */

export const failedDiskAdvice = 'fix the cause and restart the node, and keep the disk until all chunks are healthy'

/** Ends the error for a damaged LevelDB. A caller that repairs the store itself leaves it out. */
export const corruptStoreAdvice = '; restore the directory or replace it'
