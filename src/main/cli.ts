#!/usr/bin/env node
/** Entry point of the `holdfast` command (cli-program.ts). */

import { launch } from './launch/launch.ts'

await launch('cli')
