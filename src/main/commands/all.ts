/** The commands that need drivers or node code, and therefore cannot be in src/cli. */

import type { Command } from 'commander'
import type { Surroundings } from '../../cli/context.ts'
import { addCertCommands } from '../certs/cert-commands.ts'
import { addMasterKeyCommands } from '../master-key/commands.ts'
import { addBenchRepair } from '../drill/bench-repair-command.ts'
import { addDrillCommand } from '../drill/command.ts'
import { addExportCommand } from '../export/command.ts'
import { addDeviceCommands } from '../nbd/devices/commands.ts'
import { addNodeCommands } from '../node/node-commands.ts'
import { addServerCommand } from '../server/command.ts'
import { addServiceCommands } from '../service/clients.ts'
import { addBackupCommands } from './backup-commands.ts'
import { addEnvCommand } from './env-command.ts'
import { addShareCommand } from './share-command.ts'

export function addMainCommands(program: Command, surroundings: Surroundings): void {
  addServerCommand(program, surroundings)
  addNodeCommands(program, surroundings)
  addDrillCommand(program, surroundings)
  addServiceCommands(program, surroundings)
  addDeviceCommands(program, surroundings)
  addShareCommand(program, surroundings)
  addEnvCommand(program, surroundings)
  addBackupCommands(program, surroundings)
  addExportCommand(program, surroundings)
  addCertCommands(program, surroundings)
  addMasterKeyCommands(program, surroundings)
  addBenchRepair(program, surroundings)
}
