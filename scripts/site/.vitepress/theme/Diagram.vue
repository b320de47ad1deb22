<script>
let loading
let count = 0

/** Loads Mermaid only on a page that has a diagram. */
function loadMermaid() {
  return (loading ??= new Promise((onload, onerror) => {
    const script = Object.assign(document.createElement('script'), { onload, onerror })
    script.src = '/mermaid.js'
    document.head.append(script)
  }))
}
</script>

<script setup>
import { useData } from 'vitepress'
import { onMounted, ref, watch } from 'vue'

const props = defineProps({ source: String })
const text = decodeURIComponent(props.source)
const { isDark } = useData()
const svg = ref()

async function draw() {
  await loadMermaid()
  window.mermaid.initialize({ startOnLoad: false, theme: isDark.value ? 'dark' : 'neutral' })
  svg.value = (await window.mermaid.render(`diagram-${count++}`, text)).svg
}
onMounted(draw)
watch(isDark, draw)
</script>

<template>
  <div v-if="svg" class="diagram" v-html="svg" />
  <pre v-else>{{ text }}</pre>
</template>

<style>
.diagram svg {
  margin: 16px auto;
}
.diagram p {
  margin: 0;
  line-height: 1.5;
}
</style>
