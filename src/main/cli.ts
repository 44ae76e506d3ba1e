#!/usr/bin/env node
/** Entry point of the `holdfast` command (cli-program.ts). */

import './launch/node-version.ts'

// An old Node.js would reject the launcher's imports before the check has run.
const { launch } = await import('./launch/launch.ts')
await launch('cli')
