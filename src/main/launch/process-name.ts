/** Chooses the name of a process for `ps` and `top`. The prefix is short, so that each role fits in 15 characters. */

/** `command` is that of a long-running process, and `args` follow it. */
export function processName(command: string, args: readonly string[]): string {
  if (command === 'gatewayWorker') return 'hf-s3-worker'
  const isArchiver = command === 'replicator' && args.some((word) => /^--archive-dir(=|$)/.test(word))
  return `hf-${isArchiver ? 'archiver' : command}`
}
