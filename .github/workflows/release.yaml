# A tag vVERSION makes a release of the repository that this runs in: images and chart in its own registry,
# the manifests that name this image, and the command as one file. Nothing is pushed or signed unless `make test` passes.
name: release
on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  test:
    uses: ./.github/workflows/test.yaml
    permissions:
      contents: read

  release:
    needs: test
    runs-on: ubuntu-24.04
    permissions:
      contents: write   # the release
      packages: write   # images and chart
      id-token: write   # signatures: the workflow itself is who signs, there is no key
    defaults:
      run:
        shell: bash
    steps:
    - uses: actions/checkout@v4
    - uses: actions/setup-python@v5  # reads .python-version
    - name: Names
      run: |
        version=${GITHUB_REF_NAME#v}
        grep -qx "version = \"$version\"" pyproject.toml || { echo "pyproject.toml has another version"; exit 1; }
        python3 deploy/version.py --check
        grep -q "^## \[$version\]" CHANGELOG.md || { echo "CHANGELOG.md has no such version"; exit 1; }
        {
          echo "VERSION=$version"
          echo "IMAGE=ghcr.io/${GITHUB_REPOSITORY,,}"
        } >>"$GITHUB_ENV"
    - uses: astral-sh/setup-uv@v6
    - name: The command as one file, for each Python
      run: |
        for python in 3.14 3.15; do
          UV_PYTHON=$python deploy/executable.sh
          uv run --no-project --python "$python" python "dist/cinderbank-linux-x86_64-python$python" version |
            grep -x "cinderbank $VERSION"
        done
    - uses: docker/setup-qemu-action@v3
    - uses: docker/setup-buildx-action@v3
    - uses: docker/login-action@v3
      with:
        registry: ghcr.io
        username: ${{ github.actor }}
        password: ${{ github.token }}
    - name: Image
      id: image
      uses: docker/build-push-action@v6
      with:
        context: .
        platforms: linux/amd64,linux/arm64
        build-args: |
          VERSION=${{ env.VERSION }}
          REVISION=${{ github.sha }}
        tags: ${{ env.IMAGE }}:${{ env.VERSION }}
        sbom: true
        provenance: mode=max
        push: true
    - name: Image with libguestfs
      id: files
      uses: docker/build-push-action@v6
      with:
        context: .
        target: files
        platforms: linux/amd64
        build-args: |
          VERSION=${{ env.VERSION }}
          REVISION=${{ github.sha }}
        tags: ${{ env.IMAGE }}-files:${{ env.VERSION }}
        sbom: true
        provenance: mode=max
        push: true
    - name: Chart and manifests that name this image and these docs
      run: |
        sed -i "s|^  repository: localhost/cinderbank |  repository: $IMAGE |" deploy/chart/values.yaml
        sed -i "s|runbook: |runbook_url: $GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/|" deploy/chart/alerts.yaml
        sed -i "s|newName: localhost/cinderbank |newName: $IMAGE |" deploy/base/kustomization.yaml
        python3 deploy/render.py
        grep -q "image: $IMAGE:$VERSION" deploy/cinderbank.yaml
        mkdir -p dist
        find deploy -maxdepth 1 -name '*.yaml' ! -name kustomization.yaml -exec cp {} dist/ \;
        cp deploy/chart/alerts.yaml dist/
        tar --create --gzip --file "dist/cinderbank-manifests-$VERSION.tar.gz" crds deploy
        helm package deploy/chart --destination dist
    - name: Bill of materials
      run: |
        docker buildx imagetools inspect "$IMAGE:$VERSION" --format '{{ json .SBOM }}' >dist/sbom.spdx.json
    - name: Push the chart
      id: chart
      env:
        PASSWORD: ${{ github.token }}
      run: |
        helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$PASSWORD"
        helm push "dist/cinderbank-$VERSION.tgz" "oci://$IMAGE/charts" 2>&1 | tee push.log
        echo "digest=$(sed -n 's/^Digest: //p' push.log)" >>"$GITHUB_OUTPUT"
    - uses: sigstore/cosign-installer@v3
    - name: Sign
      run: |
        cosign sign --yes "$IMAGE@${{ steps.image.outputs.digest }}"
        cosign sign --yes "$IMAGE-files@${{ steps.files.outputs.digest }}"
        cosign sign --yes "$IMAGE/charts/cinderbank@${{ steps.chart.outputs.digest }}"
    - name: Release
      env:
        GH_TOKEN: ${{ github.token }}
      run: |
        sed -n "/^## \[$VERSION\]/,/^## \[/{/^## \[/!p}" CHANGELOG.md >notes.md
        gh release create "$GITHUB_REF_NAME" --verify-tag --title "$VERSION" --notes-file notes.md dist/*
