/**
 * Asks the kernel whether a time service keeps its clock. Node has no adjtimex(2), and a container no timedatectl, so
 * Perl makes the call. With no mode bit set, it only reads.
 */

import { runTool } from './spawner.ts'

const callNumbers: Partial<Record<NodeJS.Architecture, number>> = { x64: 159, arm64: 171 }
/** Prints `maxerror` and `time.tv_sec` of a 64-bit `struct timex`. */
const script = '$t = "\\0" x 256; syscall($ARGV[0] + 0, $t) >= 0 or exit 1; print join " ", unpack "x24 q x40 q", $t'
/** The kernel reports 16 s after a boot, and after the clock was set by hand. */
const errorMicrosMax = 2_000_000

/** `Env.synchronizedMs`. */
export async function synchronizedMs(): Promise<number | undefined> {
  const call = process.platform === 'linux' ? callNumbers[process.arch] : undefined
  if (call === undefined) return undefined
  const ended = await runTool('perl', ['-e', script, String(call)]).catch(() => undefined)
  const [, errorMicros, seconds] = /^(\d+) (\d+)$/.exec(ended?.output ?? '') ?? []
  return Number(errorMicros) <= errorMicrosMax ? Number(seconds) * 1000 : undefined
}
