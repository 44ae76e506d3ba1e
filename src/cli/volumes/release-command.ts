/** `holdfast volume release`: ends the attachment of a client that is gone. */

import type { Command } from 'commander'
import { isStoreError, StoreError } from '../../model/errors.ts'
import { type CommonOptions, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, showName } from '../format.ts'

export function addReleaseCommand(parent: Command, surroundings: Surroundings): void {
  withCommon(parent.command('release <name>'))
    .description('free a volume whose client stays silent for 15 s; stop its guest first, as unflushed writes are lost')
    .addHelpText('after', examples('holdfast volume release vm1'))
    .action((name: string, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const released = await run.store.volumes.release(name, run.limits).catch((error: unknown) => {
          if (!isStoreError(error) || error.details.reason !== 'attached') throw error
          // The message holds the client's description of itself, which must not manipulate the terminal.
          throw new StoreError(error.code, showName(error.message), { details: error.details })
        })
        run.result({ name, released }, released ? `released volume ${name}` : `volume ${name} is not attached`)
      }),
    )
}
