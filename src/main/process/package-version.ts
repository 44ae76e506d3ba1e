/** Reads the package version from package.json, for either build directory. */

import { readFileSync } from 'node:fs'

/** `0.0.0` when there is no package.json above. */
export function packageVersion(): string {
  for (const path of ['../../../../package.json', '../../../../../package.json']) {
    try {
      const parsed = JSON.parse(readFileSync(new URL(path, import.meta.url), 'utf8')) as {
        name?: string
        version?: string
      }
      if (parsed.name === 'holdfast' && parsed.version !== undefined) return parsed.version
    } catch {
      // Try the next path.
    }
  }
  return '0.0.0'
}
