/** Shell code for tests that run a packaged `holdfast` without systemd. */

/** Starts a server in the current directory, runs `script` when it is ready, and stops it. `holdfast` must be on the PATH. */
export function withServer(flags: string, script: string): string {
  return `
    rm -f ready; mkfifo ready
    holdfast server ${flags} --json --listen 127.0.0.1 >ready 2>server.log &
    server=$!
    trap 'kill $server; wait $server || true' EXIT
    exec 3<ready
    read -r line <&3 || { cat server.log >&2; exit 1; }
    ${script}`
}
