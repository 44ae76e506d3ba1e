/** The output of `status` and `doctor` on a witness machine. */

import { shellWord } from '../../base/shell-word.ts'
import { errorTable } from '../../model/errors.ts'
import { type CommonOptions, ExitWith, type Surroundings, type WitnessStatus } from '../context.ts'
import { showName, showTime } from '../format.ts'

function headline({ machine, state, servers, dir }: WitnessStatus): string {
  const texts: Readonly<Record<WitnessStatus['state'], string>> = {
    voting: 'votes, and hears the leader',
    spare: 'does not vote',
    joining: 'does not vote yet. The leader adds it when both servers run and reach it',
    lost: 'has lost its meta directory, and does not vote. It returns under a new id as soon as both servers run',
    'no leader': `hears no leader: check the servers (${servers.join(', ')}), and the network to them`,
    failing: `does not vote, because its meta node keeps ending: see ${dir}/logs`,
    stopped: `is not running: run "sudo systemctl start holdfast-server", or "holdfast server --data ${shellWord(dir)}"`,
  }
  return `This machine is witness ${machine}. It ${texts[state]}.`
}

/** Prints the state of this machine if it is a witness, and resolves to true. Exits with an error if that needs attention. */
export async function showedWitness(surroundings: Surroundings, flags: CommonOptions): Promise<boolean> {
  const witness = await surroundings.witnessStatus?.(flags)
  if (witness === undefined) return false
  const lines = [
    headline(witness),
    ...witness.notes,
    ...witness.logs.map(
      ({ timeMs, level, text }) => `  ${showTime(timeMs).slice(11)}  ${level}  ${text.slice(0, 160)}`,
    ),
    `A witness has no key for the cluster. For its status, run this command on a server (${witness.servers.join(', ')}).`,
  ]
  const text = flags.json === true ? JSON.stringify({ witness }) : lines.map((line) => showName(line)).join('\n')
  surroundings.stdout.write(`${text}\n`)
  if (witness.state === 'voting' || witness.state === 'spare') return true
  throw new ExitWith(errorTable[witness.state === 'no leader' ? 'NO_QUORUM' : 'UNAVAILABLE'].exit)
}
