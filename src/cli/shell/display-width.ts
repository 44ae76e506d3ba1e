/**
 * The number of terminal columns that text takes: two for CJK characters and emoji, none for combining marks.
 */

import { createRequire } from 'node:module'
import type * as StringWidth from 'string-width'

let library: typeof StringWidth | undefined

/** The library builds Unicode tables while it loads, so it is loaded at first use. Node 22 before 22.12 cannot do that. */
export async function loadDisplayWidth(): Promise<(text: string) => number> {
  if (process.features.require_module !== true) library = await import('string-width')
  return displayWidth
}

function displayWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length
  library ??= createRequire(import.meta.url)('string-width') as typeof StringWidth
  return library.default(text)
}
