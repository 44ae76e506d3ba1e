/** The name that `ps` and `top` show for this process. */

import { writeFileSync } from 'node:fs'

/** Linux keeps 15 characters. `process.title` would also overwrite the arguments, by which scripts find a process. */
export function nameProcess(name: string): void {
  try {
    writeFileSync('/proc/self/comm', name, { flag: 'r+' })
  } catch {
    // /proc is missing or read-only.
  }
}
