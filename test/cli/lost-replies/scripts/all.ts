/** The scripts whose commands lose replies. Together they make every changing call (../calls.ts). */

import type { Script } from '../terminal.ts'
import { accessScripts } from './access.ts'
import { adminScripts } from './admin.ts'
import { dataScripts } from './data.ts'
import { jobScripts } from './jobs.ts'

export const scripts: readonly Script[] = [...dataScripts, ...accessScripts, ...jobScripts, ...adminScripts]
