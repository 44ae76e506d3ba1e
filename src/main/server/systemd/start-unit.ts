/** Restarts the unit with the options of the command, and waits for the result. */

import { setTimeout as sleep } from 'node:timers/promises'
import { errorTable, StoreError } from '../../../model/errors.ts'
import { offerSetup, type SetupReport, type SetupRequest, setupSocketPath } from './setup-socket.ts'
import { runProgram, serverUnit, unitPid } from './system.ts'

const pollMs = 1000
const contactMs = 90_000

export interface Ready {
  readonly json: object
  readonly text: string
}

interface Watcher {
  readonly say: (line: string) => void
  readonly stopped: Promise<unknown>
}

/** The server's advice names starts in the foreground. */
function forUnit(message: string): string {
  return message.replace(/"(holdfast server (?![^"]*--(?:restore|systemd))[^"]*)"/g, '"sudo $1 --systemd"')
}

/** For a server that could not report its error. */
async function silentFailure(problem: string, sinceMs: number, { say }: Watcher): Promise<StoreError> {
  const flags = ['--output=cat', '--lines=20', `--since=@${Math.floor(sinceMs / 1000)}`]
  const journal = await runProgram('journalctl', '-u', serverUnit, ...flags).catch(() => '')
  for (const line of journal.split('\n').filter(Boolean)) say(`journal: ${line}`)
  return new StoreError('UNAVAILABLE', `${problem}: see "journalctl -u ${serverUnit}"`)
}

/** Rejects with the server's own error, or with CANCELLED at a stop signal. */
export async function startUnit(request: SetupRequest, uid: number, watcher: Watcher): Promise<Ready> {
  const seen: { last?: SetupReport; isStopped?: true } = {}
  watcher.stopped.then(() => (seen.isStopped = true)).catch(() => undefined)
  const close = await offerSetup({ path: setupSocketPath, uid }, request, (report) => {
    if (report.kind === 'line') watcher.say(forUnit(report.text))
    else if (seen.last?.kind !== 'failed') seen.last = report
  })
  try {
    const sinceMs = Date.now()
    await runProgram('systemctl', 'restart', serverUnit)
    const pid = await unitPid()
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      // Ctrl-C also ends systemctl.
      const hasEnded = pid === 0 || (await unitPid().catch(() => pid)) !== pid
      await sleep(pollMs)
      const { last, isStopped } = seen
      if (last?.kind === 'ready') return last
      if (last?.kind === 'failed')
        throw new StoreError(last.code in errorTable ? last.code : 'INTERNAL', forUnit(last.message))
      if (isStopped) throw new StoreError('CANCELLED', 'interrupted')
      if (hasEnded) throw await silentFailure('the server ended before it was ready', sinceMs, watcher)
      if (last === undefined && waitedMs >= contactMs) {
        const problem = 'the server has not asked for its options, so the unit may run a release before 0.5'
        throw await silentFailure(problem, sinceMs, watcher)
      }
    }
  } finally {
    close()
  }
}
