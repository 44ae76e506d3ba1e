/** Decides which keys can be paths below the target. The filesystem may still refuse such a path, or have it taken. */

import { utf8Length } from '../../base/bytes.ts'
import { isCleanPath } from '../../model/names.ts'

const segmentBytesMax = 255

/** Undefined if the path would leave its folder, would name the file of another key, or is too long. */
export function safePath(folder: string, key: string): string | undefined {
  const path = `${folder}/${key}`
  const fits = path.split('/').every((segment) => utf8Length(segment) <= segmentBytesMax)
  return fits && isCleanPath(path) && !path.includes('\0') ? path : undefined
}

/** False if no key begins with `key/`, given the key that follows it in byte order. */
export function mayBeFolder(key: string, next: string | undefined): boolean {
  return next?.startsWith(key) === true && next.charAt(key.length) <= '/'
}
