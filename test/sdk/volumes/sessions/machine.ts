/** A machine with a spool folder, whose gateway can be killed and started again. */

import { beginSession, type BeginOptions, resumeSession } from '../../../../src/sdk/volumes/sessions/begin.ts'
import type { VolumeSession } from '../../../../src/sdk/volumes/sessions/session.ts'
import { SimSpoolFolder } from '../../../../src/sim/clients/spool-folder.ts'
import { type Client, type Rig, runsOf, volumeBytes } from '../rig.ts'

export class Machine {
  readonly folder: SimSpoolFolder = new SimSpoolFolder()
  client: Client
  readonly #rig: Rig
  readonly #name: string

  constructor(rig: Rig, name: string) {
    this.#rig = rig
    this.#name = name
    this.client = rig.client()
  }

  begin(options: Partial<BeginOptions> = {}): Promise<VolumeSession> {
    const usual = { client: this.#name, machine: this.#name, replaces: 'silent', waits: true } as const
    return beginSession(this.client.volumes, 'v', this.folder, { ...usual, ...options })
  }

  /** Kills the gateway, and starts the next one. */
  restart(prepare?: (client: Client) => void): VolumeSession {
    this.client.crash()
    this.client = this.#rig.client()
    prepare?.(this.client)
    const session = resumeSession(this.client.volumes, 'v', this.folder, { client: this.#name })
    if (session === undefined) throw new Error('the folder has no session')
    return session
  }
}

/** Creates the volume `v`, and begins a session on the machine `a`. */
export async function started(rig: Rig): Promise<{ a: Machine; b: Machine; session: VolumeSession }> {
  const a = new Machine(rig, 'a')
  await a.client.volumes.create('v', { size: volumeBytes })
  return { a, b: new Machine(rig, 'b'), session: await a.begin() }
}

export async function runsIn(session: VolumeSession): Promise<string[]> {
  return runsOf(await session.read(0, volumeBytes))
}
