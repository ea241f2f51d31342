# The static files of the console, which region servers serve. Installations contain them; a checkout makes them.

# build_console: does nothing while they are newer than their sources. Servers run without them, so a failure only warns.
build_console() {
  local folder="$MERIDIAN_HOME/packages/console"
  if [ -f "$folder/dist/index.html" ] && [ -z "$(find "$folder/src" "$folder/build.ts" "$MERIDIAN_HOME/pnpm-lock.yaml" \
    "$MERIDIAN_HOME/docs" -newer "$folder/dist/index.html")" ]; then
    return 0
  fi
  "$MERIDIAN_NODE" "$folder/build.ts" >&2 || say 'the console could not be built; the servers run without it'
}
