/** A guest that writes, flushes and reads one volume all the time. It has one connection, and never reconnects. */

import { expect } from 'chai'
import type { Program } from '../../support/endpoint/network.ts'
import type { Site } from '../../support/guides/site.ts'

const blocks = 64
const blockBytes = 65_536
const patterns = 251
export const busyVolumeBytes = blocks * blockBytes

/** Each step first reads what the last pass wrote to its block. qemu-io fails at its end if any command has failed. */
const script = (name: string): string => `
  step=0
  until [ -e guest.stop ]; do
    range="$((step % ${blocks} * ${blockBytes})) ${blockBytes}"
    [ $step -lt ${blocks} ] || echo "read -q -P $(((step - ${blocks}) % ${patterns} + 1)) $range"
    echo "write -P $((step % ${patterns} + 1)) $range"
    echo flush
    step=$((step + 1))
    sleep 0.25
  done | stdbuf -oL qemu-io -f raw nbd://127.0.0.1/${name} >guest.log 2>&1`

export class BusyVolume {
  readonly #site: Site
  readonly #guest: Program

  constructor(site: Site, name: string) {
    this.#site = site
    this.#guest = site.own.start(`touch guest.log; ${script(name)}`)
  }

  async #writes(): Promise<number> {
    const log = await this.#site.own.run('cat guest.log')
    expect(/.*(failed|error).*/i.exec(log)?.[0], 'an error of the guest').to.equal(undefined)
    return log.split('wrote ').length - 1
  }

  async expectRunning(): Promise<void> {
    const before = await this.#writes()
    await this.#site.until('the guest writes', async () => (await this.#writes()) > before)
  }

  /** Resolves to what the volume must hold. */
  async stop(): Promise<Uint8Array> {
    await this.#site.own.run('touch guest.stop')
    const code = await this.#guest.ended
    const [writes, volume] = [await this.#writes(), new Uint8Array(busyVolumeBytes)]
    expect(code, this.#guest.output).to.equal(0)
    for (let step = 0; step < writes; step++) {
      const offset = (step % blocks) * blockBytes
      volume.fill((step % patterns) + 1, offset, offset + blockBytes)
    }
    return volume
  }
}
