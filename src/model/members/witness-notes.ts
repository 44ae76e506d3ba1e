/** What a witness machine and the cluster's status both say about it. */

export function spareText(name: string, reason: string): string {
  return `witness ${name} waits as a spare, because ${reason}`
}

export function sharedHostText(name: string, server: string): string {
  const cause = `witness ${name} runs on the host of server ${server}, so the cluster stops when that host fails`
  return `${cause}: join a witness on a third machine, then run "holdfast machine remove ${name}"`
}
