/** Yields the data of server-sent events, one by one. A caller that stops reading ends the stream. */
export async function* eventData(body: ReadableStream<Uint8Array<ArrayBuffer>>): AsyncGenerator<string> {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader()
  let held = ''
  try {
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      const lines = (held + read.value).split('\n')
      held = lines.pop()!
      for (const line of lines) if (line.startsWith('data: ')) yield line.slice('data: '.length)
    }
  } finally {
    reader.cancel().catch(() => {}) // a broken stream has already thrown in the loop
  }
}
