/**
 * The commands that run a cluster. A cluster starts many of them at once, so each starts without the code of unrelated
 * commands. all.ts has them too.
 */

import type { Command } from 'commander'
import type { Surroundings } from '../../cli/context.ts'

/** Adds the command `name` with all its subcommands. False if `name` is not one of these commands. */
export async function addRunningCommand(program: Command, surroundings: Surroundings, name: string): Promise<boolean> {
  if (name === 'server') {
    const { addServerCommand } = await import('../server/command.ts')
    addServerCommand(program, surroundings)
  } else if (['up', 'meta', 'witness', 'storage'].includes(name)) {
    const { addMetaCommands } = await import('../../cli/admin/meta.ts')
    const { addNodeCommands } = await import('../node/node-commands.ts')
    addMetaCommands(program, surroundings)
    addNodeCommands(program, surroundings)
  } else if (['s3', 'nbd', 'replicator', 'console'].includes(name)) {
    const { addServiceCommands } = await import('../service/clients.ts')
    addServiceCommands(program, surroundings)
  } else return false
  return true
}
