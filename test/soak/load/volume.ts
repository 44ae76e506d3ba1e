/** A connection to the range of a volume or snapshot that the soak uses. */

import { connect } from 'node:net'
import { Client, cmd, exportQuery, opt, rep, type Sent } from '../../gateway/nbd/client.ts'

export const volumeName = 'disk'
export const usedBytes = 16 * 2 ** 20
/** The used range lies in two regions of the volume. */
const baseOffset = 2 ** 30 - usedBytes / 2
/** The gateway holds a request while the cluster is unavailable. No fault lasts this long. */
const silenceMaxMs = 180_000

export class Volume {
  readonly #client: Client

  private constructor(client: Client) {
    this.#client = client
  }

  static async open(path: string, name: string): Promise<Volume> {
    const socket = connect(path).setTimeout(silenceMaxMs, () => socket.destroy())
    const client = new Client(socket)
    const reply = (await (await client.greet()).ask(opt.go, exportQuery(name))).at(-1)
    if (reply?.type === rep.ack) return new Volume(client)
    socket.destroy()
    throw new Error(`the gateway refuses ${name}: ${String(reply?.data)}`)
  }

  static async readAll(path: string, name: string): Promise<Buffer> {
    const volume = await Volume.open(path, name)
    return await volume.call('read', 0, usedBytes).finally(() => volume.#client.socket.destroy())
  }

  get isOpen(): boolean {
    return !this.#client.socket.destroyed
  }

  async call(command: keyof typeof cmd, offset: number = 0, length: number = 0, sent?: Sent): Promise<Buffer> {
    const { error, data } = await this.#client.call(cmd[command], length === 0 ? 0 : baseOffset + offset, length, sent)
    if (error !== 0) throw new Error(`the NBD ${command} failed with error ${error}`)
    return data
  }
}
