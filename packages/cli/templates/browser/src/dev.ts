// `npm run dev` runs this file again whenever you save a file of the server or of the page.
import { build } from 'esbuild'

// esbuild prints the errors of the page, and the server starts without it.
build({ entryPoints: ['page/page.ts'], outfile: 'page/page.js', bundle: true, format: 'esm' }).catch(() => {})

await import('./main.ts')
