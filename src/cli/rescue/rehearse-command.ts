/** `holdfast rehearse`. */

import type { Command } from 'commander'
import { type CommonOptions, ExitWith, runWithStore, type Surroundings, withCommon } from '../context.ts'
import { examples, showBytes } from '../format.ts'
import { showProof } from './text.ts'

export function addRehearseCommand(program: Command, surroundings: Surroundings): void {
  withCommon(program.command('rehearse [machine]'))
    .description("prove now that a machine's backup, journal and disks give files back")
    .addHelpText('after', examples('holdfast rehearse', 'holdfast rehearse b'))
    .action((machine: string | undefined, flags: CommonOptions) =>
      runWithStore(surroundings, flags, async (run) => {
        const { admin } = run.store
        const onRequested = (chosen: string): void => {
          if (!run.json) run.print(`machine ${chosen} rehearses an export; Ctrl-C ends only the wait`)
        }
        const result = await admin.rescue.rehearse({ ...run.limits, machine, onRequested })
        const { outcome, cause, proof } = result
        if (proof === null) {
          run.result(result, `${outcome}: ${cause}`)
          throw new ExitWith(1)
        }
        const shown = showProof(proof, await admin.status(run.limits))
        run.result(result, `passed with a sample of ${showBytes(proof.readBytes)}: ${shown}`)
      }),
    )
}
